/** Admits work in order, while the amounts of all running work fit a limit. A single one may exceed it. */
export class Budget {
  private used = 0;
  private readonly waiting: { amount: number; admit: () => void }[] = [];

  constructor(private readonly limit: number) {}

  async spend<T>(amount: number, work: () => Promise<T>): Promise<T> {
    if (!amount) return work();
    await new Promise<void>((admit) => {
      this.waiting.push({ amount, admit });
      this.advance();
    });
    try {
      return await work();
    } finally {
      this.used -= amount;
      this.advance();
    }
  }

  private advance(): void {
    while (this.waiting.length && (!this.used || this.used + this.waiting[0].amount <= this.limit)) {
      this.used += this.waiting[0].amount;
      this.waiting.shift()?.admit();
    }
  }
}
