// Stand-ins for the services that the examples call. They list their effects in `journal`.

export const journal: string[] = [];
const charges = new Map<string, number>();
const reservations = new Map<string, string | undefined>();

export const bank = {
  async charge(cents: number, { idempotencyKey }: { idempotencyKey: string }): Promise<string> {
    if (!charges.has(idempotencyKey)) {
      charges.set(idempotencyKey, cents);
      journal.push(`charged ${cents}`);
    }
    return `receipt for ${charges.get(idempotencyKey)}`;
  },

  /** Also blocks the key, so that a charge that arrives late has no effect. */
  async refund({ chargeKey }: { chargeKey: string }): Promise<void> {
    if (charges.get(chargeKey)) journal.push(`refunded ${charges.get(chargeKey)}`);
    charges.set(chargeKey, 0);
  },

  async exchangeRate(_currency: string): Promise<{ status: number; rate: number; retryAfterSeconds: number }> {
    return { status: 200, rate: 2, retryAfterSeconds: 0 };
  },
};

export const warehouse = {
  async reserve(item: string, { idempotencyKey }: { idempotencyKey: string }): Promise<string> {
    if (!reservations.has(idempotencyKey)) {
      reservations.set(idempotencyKey, item);
      journal.push(`reserved ${item}`);
    }
    return `reservation of ${item}`;
  },

  /** Releases only what this key has reserved. Also blocks the key, so that a reservation that arrives late has no effect. */
  async release({ reservationKey }: { reservationKey: string }): Promise<void> {
    if (reservations.get(reservationKey)) journal.push(`released ${reservations.get(reservationKey)}`);
    reservations.set(reservationKey, undefined);
  },

  async count(shelves: string[], { signal }: { signal: AbortSignal }): Promise<number> {
    signal.throwIfAborted();
    return 10 * shelves.length;
  },

  async deliveryDays(_country: string): Promise<number> {
    return 2;
  },
};

export const model = {
  async *generate(_question: string): AsyncGenerator<string> {
    for (const token of ["It ", "ships ", "today."]) yield token;
  },
};

export async function sendMail(text: string): Promise<void> {
  journal.push(`mailed ${text}`);
}
