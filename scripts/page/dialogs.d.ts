// The types of dialogs.

interface Field {
  name: string;
  label: string;
  value?: string;
  hint?: string;
  isOptional?: boolean;
  isJSON?: boolean;
  /** Pairs of a value and its label. */
  choices?: string[][];
  suggestions?: () => string[];
}

interface Action {
  title: string;
  text?: string;
  verb: string;
  fields?: Field[];
  /** It cannot be undone. */
  isFinal?: boolean;
  /** It changes nothing, so readers may do it. */
  isReading?: boolean;
  /** It needs no confirmation. */
  isImmediate?: boolean;
  isReady?: () => boolean;
  preview?: (values: Values) => Child;
  command: (values: Values, requestId: string) => string;
  /** A sentence closes the dialog. Anything else is an answer, which the dialog shows. */
  perform: (values: Values, requestId: string) => Promise<string | Tag>;
}
