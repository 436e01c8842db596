// Tells the caller of a failed write that it may take effect all the same. The error of the last try does not show that.

import { CallError } from "../errors";
import { errorsInDoubt } from "../wire/channel";

export const REPEAT = "It is safe to repeat the call";
export const REPEAT_WITH_ID = "It is safe to repeat the call with that id as its option `id`";
export const CHECK_FIRST = "A second call could act twice, so first check 'raftoral workflow history' once the cluster responds";

export class Write {
  constructor(
    private readonly what: string,
    private readonly id: string,
    private readonly remedy: string,
    private readonly kind = "workflow",
  ) {}

  /** Throws the error of the writing call. */
  readonly fail = (error: unknown): never => {
    if (error instanceof CallError && errorsInDoubt.has(error)) this.failAfterAnswer(error);
    throw error;
  };

  /** Throws the error of a call that follows the write to learn its outcome. */
  readonly failAfterAnswer = (error: unknown): never => {
    if (!(error instanceof CallError)) throw error;
    const { message, stack } = error;
    error.message +=
      `. The outcome is unknown: ${this.what} the ${this.kind} '${this.id}' ` +
      `may have taken effect, or may still do so. ${this.remedy}`;
    // Loggers print the stack, which has its own copy of the message.
    error.stack = stack?.replace(message, () => error.message);
    throw error;
  };
}
