// The examples of docs/functions/runs.md.

import { App, type Context } from "raftoral";
import { sendMail } from "./services";

export const app = new App("reports");

async function sendReports(ctx: Context, readers: string[]): Promise<void> {
  for (const [index, reader] of readers.entries()) {
    await ctx.step("mail", () => sendMail(`a report for ${reader}`), { attempts: 2 });
    ctx.setProgress({ done: index + 1 });
  }
}

export const report = app.function("report", sendReports, { overlap: "once" });

export async function sentCount(id: string): Promise<number> {
  return (await report.handle(id).progress<{ done: number }>())?.done ?? 0;
}

export function request(customer: string, readers: string[]) {
  return report.options({ attributes: { Customer: customer } }).start(readers);
}

export async function cancelAll(customer: string): Promise<void> {
  for await (const run of report.list({ status: "running", where: { Customer: customer } })) {
    await report.handle(run.id).cancel();
  }
}

export async function overview(customer: string, after?: string) {
  const { runs, cursor } = await report.page({ where: { Customer: customer }, size: 20, after });
  return { runs, cursor, total: await report.count({ where: { Customer: customer } }) };
}

export async function explain(id: string): Promise<string[]> {
  const run = await report.handle(id).describe();
  return [run.wait?.message ?? run.status, ...run.steps.map((step) => `${step.name}: ${step.status}`)];
}

export async function answer(id: string, pause: string, choice: string): Promise<void> {
  if (choice === "try again") await report.handle(id).retryStep(pause);
  else if (choice === "sent by hand") await report.handle(id).completeStep(pause, undefined);
  else if (choice === "give up") await report.handle(id).failStep(pause);
}

export async function subscribe(customer: string, readers: string[]): Promise<void> {
  const labelled = report.options({ attributes: { Customer: customer } });
  const schedule = await labelled.schedule(`report-${customer}`, "0 9 * * MON", readers);
  await schedule.trigger();
}

export async function setVacation(customer: string, isAway: boolean): Promise<void> {
  const schedule = report.scheduleHandle(`report-${customer}`);
  await (isAway ? schedule.pause() : schedule.resume());
}

export async function unsubscribe(customer: string): Promise<void> {
  await report.scheduleHandle(`report-${customer}`).delete();
}
