import { proxyActivities } from "@temporalio/workflow";

export interface Activities {
  compose(name: string): Promise<string>;
}

const { compose } = proxyActivities<Activities>({ startToCloseTimeout: "10s" });

export async function Greet(name: string): Promise<string> {
  return await compose(name);
}
