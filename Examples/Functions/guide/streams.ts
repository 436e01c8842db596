// The examples of docs/functions/streams.md.

import { App } from "raftoral";
import { model } from "./services";

export const app = new App("support");

export const reply = app.function("reply", async (ctx, question: string) => {
  return await ctx.step("write", async ({ emit }) => {
    let text = "";
    for await (const token of model.generate(question)) {
      emit(token);
      text += token;
    }
    return text;
  });
});

export async function show(replyId: string, screen: { text: string; cursor?: string }): Promise<void> {
  for await (const chunk of reply.handle(replyId).stream({ after: screen.cursor })) {
    if (chunk.kind === "value") screen.text += chunk.value;
    else if (chunk.kind === "restart") screen.text = "";
    else if (chunk.kind === "truncated") screen.text += " [incomplete]";
    screen.cursor = chunk.cursor;
  }
}
