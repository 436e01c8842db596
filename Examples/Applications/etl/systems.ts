// Stand-ins for the vendor's API and for the warehouse.

import { randomUUID } from "node:crypto";
import { rename, writeFile } from "node:fs/promises";

export async function listShops(): Promise<string[]> {
  return ["berlin", "lisbon", "oslo"];
}

/** About 2.5 MB of CSV: receipt, product, status and cents. */
export async function downloadSales(day: string, shop: string): Promise<string> {
  const line = (index: number) => `receipt-${day}-${shop}-${index},product-${index % 7},${index % 10 ? "paid" : "refunded"},250`;
  return Array.from({ length: 50_000 }, (_, index) => line(index)).join("\n");
}

/** A repeated call has the same effect, so its step can be retried. */
export async function replaceTable(name: string, rows: Record<string, number>): Promise<void> {
  const draft = `${process.env.DATA}/warehouse/.${randomUUID()}`;
  await writeFile(draft, JSON.stringify(rows));
  await rename(draft, `${process.env.DATA}/warehouse/${name}.json`);
}
