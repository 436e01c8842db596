// Paces the uploads of a connection, so that a heartbeat or a ping never waits long behind their bytes.
//
// Sockets, tunnels and routers take megabytes without delivering them, and nothing overtakes those. So the sender asks the peer
// for receipts, and keeps only as much in flight as the peer has lately confirmed within a round trip and `QUEUE_MILLISECONDS`.

/** A larger request is an upload. Smaller ones are sent at once. */
export const SMALL_BYTE_COUNT_MAX = 1 << 10;
// About this long, a small request waits behind uploads.
const QUEUE_MILLISECONDS = 250;
// What may be in flight beside that, and in all.
const [FLIGHT_BYTE_COUNT_MIN, FLIGHT_BYTE_COUNT_MAX] = [32 << 10, 32 << 20];
const RECEIPTS_PER_FLIGHT = 4;

interface Receipt {
  time: number;
  byteCount: number;
}

export class Uplink {
  readonly due: Receipt[] = [];
  /** The shortest and the last wait for a receipt, in milliseconds. */
  roundTrip = Infinity;
  delay = 0;
  private readonly recent: Receipt[] = [];
  private flightCount = 0;
  private unaskedCount = 0;
  private recentCount = 0;

  private pieceByteCount(): number {
    return Math.floor(Math.min(FLIGHT_BYTE_COUNT_MIN + this.recentCount, FLIGHT_BYTE_COUNT_MAX) / RECEIPTS_PER_FLIGHT);
  }

  /** The bytes that may be sent in one piece. */
  room(now: number): number {
    while (this.recent.length && now - this.recent[0].time > this.roundTrip + QUEUE_MILLISECONDS) {
      this.recentCount -= this.recent[0].byteCount;
      this.recent.shift();
    }
    return this.flightCount < RECEIPTS_PER_FLIGHT * this.pieceByteCount() ? this.pieceByteCount() : 0;
  }

  /** Returns whether the caller has to ask for a receipt. */
  spend(byteCount: number, now: number): boolean {
    this.flightCount += byteCount;
    this.unaskedCount += byteCount;
    if (this.unaskedCount < this.pieceByteCount()) return false;
    this.due.push({ time: now, byteCount: this.unaskedCount });
    this.unaskedCount = 0;
    return true;
  }

  confirm(now: number): void {
    const [{ time, byteCount }] = this.due.splice(0, 1);
    this.delay = now - time;
    this.roundTrip = Math.min(this.roundTrip, this.delay);
    this.flightCount -= byteCount;
    this.recentCount += byteCount;
    this.recent.push({ time: now, byteCount });
  }
}
