// The types of dialogs.

interface Field {
  name: string;
  label: string;
  value?: string;
  hint?: string;
  isOptional?: boolean;
  isJSON?: boolean;
  isLines?: boolean;
  /** Its value is "yes" or empty. */
  isCheck?: boolean;
  isTime?: boolean;
  /** It shares its row with another field. */
  isHalf?: boolean;
  isShown?: (values: Values) => boolean;
  /** The title of the folded group that it is in. */
  section?: string;
  help?: string;
  /** Pairs of a value and the label of a button that enters it. */
  examples?: string[][];
  /** Pairs of a value and its label. */
  choices?: string[][];
  suggestions?: () => string[];
}

interface Action {
  title: string;
  text?: string;
  verb: string;
  /** If it is not the selected one. */
  namespace?: string;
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

type Flags = Record<string, string | string[] | boolean | undefined>;
type NewWorkflow = Temporal.workflow.NewWorkflowExecutionInfo;

/** How a value is written in a field. */
interface Format<Value> {
  show(value: Value | undefined): string;
  /** Throws what the user should write instead. */
  parse(text: string, before?: Value): Value | undefined;
  /** The value of the command's flag, if it differs from the text. Undefined: the edit changes nothing. */
  words?: (text: string, initial: string) => Flags[string];
  field?: Partial<Field>;
}

/** Ties a field of a form to a part of a message, and to a flag. */
interface FormOption<Message> {
  field: Field;
  flag: string;
  get: (message: Message) => string;
  set: (message: Message, text: string) => void;
  words: (text: string, initial: string) => Flags[string];
}

type CodecServer = { namespace: string; url: string; passesToken: boolean; includesCredentials: boolean };
/** `copies` are the equal payloads of several answers that wait for the result. */
type Decoding = { key: string; server: CodecServer; stored: Payload; copies: WeakRef<Payload>[]; result?: Payload };
