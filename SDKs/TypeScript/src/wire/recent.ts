// Responses repeat the same few names, ids and settings. Comparing their bytes costs less than decoding them again.

const RECENT_COUNT_MAX = 8;
const TEXT_BYTE_COUNT_MAX = 48;
// Ids differ at their ends, so these last bytes choose the slot of a text.
const HASHED_BYTE_COUNT = 6;
const TEXT_SLOT_COUNT = 1 << 11;
const texts: string[] = new Array(TEXT_SLOT_COUNT).fill("");

/** Decodes UTF-8. */
export function textOf(data: Buffer, start = 0, end = data.length): string {
  const size = end - start;
  if (size > TEXT_BYTE_COUNT_MAX) return data.toString(undefined, start, end);
  let slot = size;
  for (let at = Math.max(start, end - HASHED_BYTE_COUNT); at < end; at++) slot = (31 * slot + data[at]) & (TEXT_SLOT_COUNT - 1);
  const known = texts[slot];
  if (known.length === size) {
    let count = 0;
    while (count < size && known.charCodeAt(count) === data[start + count]) count++;
    if (count === size) return known;
  }
  const text = data.toString(undefined, start, end);
  // A character of several bytes could equal a single malformed one.
  if (text.length === size) texts[slot] = text;
  return text;
}

/** The last few values, by the bytes from which they were decoded. */
export class Recent<T> {
  private readonly entries: { bytes: Uint8Array; value: T }[] = [];

  find(data: Buffer, start: number, end: number): T | undefined {
    const size = end - start;
    for (const { bytes, value } of this.entries) {
      if (bytes.length !== size) continue;
      let count = 0;
      while (count < size && bytes[count] === data[start + count]) count++;
      if (count === size) return value;
    }
    return undefined;
  }

  /** It keeps `bytes`, so they should be no view of a whole response. */
  add(bytes: Uint8Array, value: T): void {
    if (this.entries.unshift({ bytes, value }) > RECENT_COUNT_MAX) this.entries.pop();
  }

  clear(): void {
    this.entries.length = 0;
  }
}
