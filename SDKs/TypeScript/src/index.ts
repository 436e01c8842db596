// Durable functions: plain async functions whose steps survive crashes. docs/functions/typescript.md is their manual.

export { App, signal } from "./app";
export { CallError, Cancelled, Failed, IdInUse, RetryLater, RunFailed, StepFailed, TimedOut, UsageError } from "./errors";
export * from "./options";
export * from "./runs";
export type { Serialized } from "./stored";
export * from "./types";
