// The example of docs/functions/agents.md.

import { App } from "raftoral";
import { type Agent, runAgent, type Tool } from "../tool_agent";
import { bank, sendMail } from "./services";

export const app = new App("assistant");

const charge: Tool = {
  description: "Charges the customer.",
  parameters: { type: "object", properties: { cents: { type: "integer" } }, required: ["cents"] },
  needsApproval: true,
  async run(input, { key }) {
    const cents = (input as { cents: number } | null)?.cents ?? 0;
    return Number.isInteger(cents) && cents > 0 ? await bank.charge(cents, { idempotencyKey: key }) : "The amount is invalid.";
  },
};

const agent: Agent = {
  model: { url: process.env.OPENAI_BASE_URL ?? "", key: process.env.OPENAI_API_KEY ?? "", name: "gpt-5" },
  tools: new Map([["charge", charge]]),
  async approve(ctx, call) {
    await ctx.step("ask", () => sendMail(`Allow ${call.name} ${call.arguments}? ${call.id}`), { id: call.id });
    return await ctx.receive<boolean>(`approval-${call.id}`, { timeout: "3d", default: false });
  },
};

export const assist = app.function("assist", (ctx, content: string) => runAgent(ctx, agent, [{ role: "user", content }]));
