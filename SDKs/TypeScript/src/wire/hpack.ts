// HPACK (RFC 7541). The client's first SETTINGS forbid a dynamic table, but bind the peer only once it has acknowledged them
// (RFC 9113 §4.3.1).

// The lengths of the codes of appendix B, each plus 48. The code is canonical, so they determine it.
const CODE_LENGTHS =
  "=GLLLLLLLHNLLNLLLLLLLLNLLLLLLLLL6::<=68;::8;8666555666666678?6<:=67777777777777777777777878=C=>6?56565666577666567655677777?;>=L" +
  "DFDDFFFGFGGGGGHGHHFGHGGGGEFGFGGHFEDFFGGEGFFHEFGGEEFEGFGGDFFFGFFGJJDCFGFIJJJKKJHICEJKKJKHEEJJLKKKDHDEFEEGFFIIHHJGJKJJKKKKKLKKKKKJ";
// The entries 8 to 14 of the static table. Of the others, only `content-type` matters to gRPC.
const STATUSES = ["200", "204", "206", "304", "400", "404", "500"];
const [CONTENT_TYPE_INDEX, STATIC_COUNT] = [31, 61];
const [TABLE_BYTE_COUNT_MAX, ENTRY_BYTE_COUNT_MIN] = [4_096, 32];
// A longer text gets Huffman's code, because proxies limit a header's encoded size. Plain text is faster to read.
const PLAIN_BYTE_COUNT_MAX = 1 << 10;

// By their codes, each behind a bit 1.
const symbols = new Map<number, string>();
for (let length = 1, code = 2; length <= 30; length++, code *= 2) {
  for (let symbol = 0; symbol < 256; symbol++) {
    if (CODE_LENGTHS.charCodeAt(symbol) - 48 === length) symbols.set(code++, String.fromCharCode(symbol));
  }
}

function expand(data: Buffer): string {
  let [text, code] = ["", 1];
  for (let bit = 0; bit < 8 * data.length; bit++) {
    code = 2 * code + ((data[bit >> 3] >> (7 - (bit & 7))) & 1);
    if (symbols.has(code)) [text, code] = [text + symbols.get(code), 1];
  }
  if (code > 255 || code & (code + 1)) throw new RangeError("a Huffman code is broken");
  return text;
}

function compress(text: string): string {
  const codes = new Map([...symbols].map(([code, symbol]) => [symbol, code.toString(2).slice(1)]));
  const bits = [...text].map((symbol) => codes.get(symbol)).join("");
  return bits.replace(/.{1,8}/g, (byte) => String.fromCharCode(Number.parseInt(byte.padEnd(8, "1"), 2)));
}

/** The peer never refers to an entry that it has evicted, so this keeps as many as could fit (section 4.1). */
export class DynamicTable {
  readonly entries: [name: string, value: string][] = [];
  private byteCountMax = TABLE_BYTE_COUNT_MAX;

  resize(byteCount: number): void {
    if (byteCount > TABLE_BYTE_COUNT_MAX) throw new RangeError("the dynamic table is too large");
    this.byteCountMax = byteCount;
    this.entries.splice(byteCount / ENTRY_BYTE_COUNT_MIN);
  }

  add(name: string, value: string): void {
    this.entries.unshift([name, value]);
    this.entries.splice(name.length + value.length > this.byteCountMax ? 0 : this.byteCountMax / ENTRY_BYTE_COUNT_MIN);
  }

  find(index: number): [name: string, value: string] {
    if (STATUSES[index - 8]) return [":status", STATUSES[index - 8]];
    if (index > 0 && index <= STATIC_COUNT) return [index === CONTENT_TYPE_INDEX ? "content-type" : "", ""];
    const entry = this.entries[index - STATIC_COUNT - 1];
    if (!entry) throw new RangeError("a header refers to no entry of a table");
    return entry;
  }
}

export function decodeHeaders(block: Buffer, table: DynamicTable): Record<string, string> {
  // V8 would make a slower dictionary of `Object.create(null)`.
  const fields: Record<string, string> = Object.setPrototypeOf({}, null);
  let at = 0;

  function integer(mask: number): number {
    let value = block.readUInt8(at++) & mask;
    for (let scale = 1, hasMore = value === mask; hasMore; scale *= 128) {
      if (scale > 1 << 21) throw new RangeError("a number in a header is too long");
      hasMore = block.readUInt8(at) > 127;
      value += (block[at++] & 127) * scale;
    }
    return value;
  }

  function text(): string {
    const [isCoded, size] = [block[at] > 127, integer(127)];
    at += size;
    if (at > block.length) throw new RangeError("a header is cut off");
    return isCoded ? expand(block.subarray(at - size, at)) : block.toString("latin1", at - size, at);
  }

  while (at < block.length) {
    // Section 6: an indexed field, a literal to be indexed, a size of the table, or another literal.
    const mask = [127, 63, 31].find((bits) => block[at] > bits) ?? 15;
    const index = integer(mask);
    if (mask === 31) {
      table.resize(index);
      continue;
    }
    const [name, value] = mask === 127 ? table.find(index) : [index ? table.find(index)[0] : text(), text()];
    if (mask === 63) table.add(name, value);
    fields[name] = value;
  }
  return fields;
}

/** As literals that are never indexed (section 6.2.3). The texts are in ASCII. */
export function encodeHeaders(fields: Record<string, string>): Buffer {
  function literal(plain: string): string {
    const isCoded = plain.length > PLAIN_BYTE_COUNT_MAX;
    const text = isCoded ? compress(plain) : plain;
    const bytes = [Math.min(text.length, 127) | (isCoded ? 128 : 0)];
    for (let rest = text.length - 127; rest >= 0; rest = rest >> 7 || -1) bytes.push((rest & 127) | (rest > 127 ? 128 : 0));
    return String.fromCharCode(...bytes) + text;
  }
  const lines = Object.entries(fields).map(([name, value]) => `\x10${literal(name)}${literal(value)}`);
  return Buffer.from(lines.join(""), "latin1");
}
