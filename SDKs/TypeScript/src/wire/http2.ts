// The frames of HTTP/2 (RFC 9113). The calls of one iteration of the event loop share their writes.

import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import { DynamicTable, decodeHeaders, encodeHeaders } from "./hpack";
import { FRAME_BYTE_COUNT_MAX, Link, STREAM_ID_MAX, type Stream, WINDOW_BYTE_COUNT } from "./link";
import { Recent } from "./recent";
import { Table } from "./tables";

enum Frame {
  data = 0,
  headers = 1,
  reset = 3,
  settings = 4,
  push = 5,
  ping = 6,
  goAway = 7,
  window = 8,
  continuation = 9,
}
enum Setting {
  tableSize = 1,
  enablePush = 2,
  streamCount = 3,
  windowSize = 4,
}
const [END_STREAM, ACK, END_HEADERS, PADDED, PRIORITY] = [1, 1, 4, 8, 32];
const [NO_ERROR, PROTOCOL_ERROR, FLOW_CONTROL_ERROR, CANCEL] = [0, 1, 3, 8];
const HEAD_BYTE_COUNT = 9;
const WINDOW_BYTE_COUNT_MAX = 2 ** 31 - 1;
// The headers or trailers of one answer.
const HEADER_BYTE_COUNT_MAX = 1 << 20;
// What waits for a server that does not read.
const UNREAD_BYTE_COUNT_MAX = 256 << 20;
// So many frames leave at once, so that the server works on them while this process makes the next.
const BATCH_FRAME_COUNT = 64;
// The header blocks that are kept for one method. Its calls differ in their timeouts.
const CACHED_HEAD_COUNT = 4;
const NOTHING = Buffer.alloc(0);

function word(value: number): Buffer {
  return Buffer.of(value >> 24, value >> 16, value >> 8, value);
}

interface Outgoing {
  kind: Frame;
  flags: number;
  id: number;
  body: Buffer;
}

function joined(prefix: Buffer, frames: Outgoing[]): Buffer {
  let at = prefix.length;
  const data = Buffer.allocUnsafe(frames.reduce((size, { body }) => size + HEAD_BYTE_COUNT + body.length, at));
  data.set(prefix);
  for (const { kind, flags, id, body } of frames) {
    data.writeUInt32BE(body.length * 256 + kind, at);
    data[at + 4] = flags;
    data.set(body, data.writeUInt32BE(id, at + 5));
    at += HEAD_BYTE_COUNT + body.length;
  }
  return data;
}

function frame(kind: Frame, flags: number, id: number, body: Buffer): Buffer {
  return joined(NOTHING, [{ kind, flags, id, body }]);
}

const SETTINGS = [
  [Setting.tableSize, 0],
  [Setting.enablePush, 0],
  [Setting.windowSize, WINDOW_BYTE_COUNT],
];
const PREFACE = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  frame(Frame.settings, 0, 0, Buffer.concat(SETTINGS.flatMap(([name, value]) => [Buffer.of(0, name), word(value)]))),
  frame(Frame.window, 0, 0, word(WINDOW_BYTE_COUNT)),
]);

export class FrameLink extends Link {
  private unsentPreface = PREFACE;
  private output: Outgoing[] = [];
  private input = NOTHING;
  private isAttached = false;
  private errorCode = NO_ERROR;
  private readonly streams = new Table<number, Stream>();
  private readonly table = new DynamicTable();
  private readonly heads = new Map<string, { timeout: number; token: string; block: Buffer }[]>();
  private readonly blocks = new Recent<Record<string, string>>();
  /** A header block that is being continued. */
  private partial?: { id: number; flags: number; block: Buffer };
  private window = 65_535;
  private streamWindow = 65_535;
  private receivedCount = 0;

  protected attach(socket: Socket): void {
    socket.on("data", (data: Buffer) => this.receive(data));
    this.isAttached = true;
    // RFC 9113 §3.2 demands ALPN, but load balancers that only end TLS lack it. They get no call, and so no token, until
    // their settings show that they speak HTTP/2.
    this.isReady = !this.lacksAlpn;
    this.pump();
    this.flush();
  }

  private headOf(stream: Stream): Buffer {
    const { path, serverTimeout: timeout } = stream;
    const { token } = this.peers;
    const heads = this.heads.get(path) ?? [];
    for (const head of heads) if (head.timeout === timeout && head.token === token) return head.block;
    const block = encodeHeaders(this.headers(stream));
    this.heads.set(path, [{ timeout, token, block }, ...heads].slice(0, CACHED_HEAD_COUNT));
    return block;
  }

  private begin(stream: Stream): void {
    stream.id = this.nextId;
    this.nextId += 2;
    this.streams.set(stream.id, stream);
    const head = this.headOf(stream);
    // A table of size 0 fits whatever size the server allows (RFC 7541 §4.2).
    let block = stream.id === 1 ? Buffer.concat([Buffer.of(0x20), head]) : head;
    let kind = Frame.headers;
    for (; block.length > FRAME_BYTE_COUNT_MAX; kind = Frame.continuation, block = block.subarray(FRAME_BYTE_COUNT_MAX)) {
      this.write(kind, 0, stream.id, block.subarray(0, FRAME_BYTE_COUNT_MAX));
    }
    this.write(kind, END_HEADERS, stream.id, block);
  }

  protected send(stream: Stream, byteCount: number): number {
    const { request, sentCount } = stream;
    const size = Math.min(stream.unsentCount, byteCount, FRAME_BYTE_COUNT_MAX, this.window, this.windowOf(stream));
    if (size <= 0) return 0;
    if (!stream.id) this.begin(stream);
    this.window -= size;
    stream.sentCount += size;
    this.renew(stream);
    const part = size === request.length ? request : request.subarray(sentCount, sentCount + size);
    this.write(Frame.data, stream.unsentCount ? 0 : END_STREAM, stream.id, part);
    if (this.output.length >= BATCH_FRAME_COUNT) this.flush();
    return size;
  }

  private windowOf(stream: Stream): number {
    return this.streamWindow + stream.credit - stream.sentCount;
  }

  protected isBlocked(stream: Stream): boolean {
    return this.windowOf(stream) <= 0;
  }

  protected release(stream: Stream, hasEnded: boolean): void {
    this.streams.delete(stream.id);
    if (!hasEnded) this.write(Frame.reset, 0, stream.id, word(CANCEL));
  }

  protected askForReceipt(): void {
    this.write(Frame.settings, 0, 0, NOTHING);
  }

  /** RFC 9113 §6.8. The peer has begun no stream, so the last one is 0. */
  protected sayGoodbye(): void {
    const goAway = frame(Frame.goAway, 0, 0, Buffer.concat([word(0), word(this.errorCode)]));
    if (this.isAttached && this.socket?.writable) this.socket.write(goAway);
  }

  protected ping(): void {
    this.write(Frame.ping, 0, 0, Buffer.alloc(8));
  }

  private write(kind: Frame, flags: number, id: number, body: Buffer): void {
    if (this.output.push({ kind, flags, id, body }) === 1) setImmediate(() => this.flush());
  }

  private flush(): void {
    if (!this.socket || !this.isAttached || this.isClosed || !(this.output.length || this.unsentPreface.length)) return;
    if (this.socket.writableLength > UNREAD_BYTE_COUNT_MAX) this.close("it does not read");
    else this.socket.write(joined(this.unsentPreface, this.output));
    this.unsentPreface = NOTHING;
    this.output = [];
  }

  private receive(piece: Buffer): void {
    this.hear();
    const data = this.input.length ? Buffer.concat([this.input, piece]) : piece;
    let start = 0;
    try {
      while (data.length - start >= HEAD_BYTE_COUNT && !this.isClosed) {
        const size = data.readUInt32BE(start) >>> 8;
        const end = start + HEAD_BYTE_COUNT + size;
        if (size > FRAME_BYTE_COUNT_MAX) throw new RangeError("a frame is too long");
        if (end > data.length) break;
        const kind = data[start + 3];
        const flags = data[start + 4];
        const id = data.readInt32BE(start + 5) & STREAM_ID_MAX;
        const isBareBlock = kind === Frame.headers && (flags & ~END_STREAM) === END_HEADERS && !this.partial;
        const fields = isBareBlock && this.blocks.find(data, end - size, end);
        if (fields) this.takeHeaders(id, flags, fields);
        else this.take(kind, flags, id, data.subarray(end - size, end));
        start = end;
      }
    } catch (error) {
      this.errorCode ||= PROTOCOL_ERROR;
      this.close(
        `the server's response is not valid HTTP/2 (${error}): check that this is the gRPC port of a node, ` +
          "that the TLS settings match, and that any proxy forwards HTTP/2",
      );
    }
    this.input = start === data.length ? NOTHING : data.subarray(start);
    this.pump();
  }

  private take(kind: Frame, flags: number, id: number, body: Buffer): void {
    if (this.partial) {
      if (kind !== Frame.continuation || id !== this.partial.id || this.partial.block.length > HEADER_BYTE_COUNT_MAX) {
        throw new RangeError("its headers are malformed or too long");
      }
      this.takeBlock(id, this.partial.flags | (flags & END_HEADERS), Buffer.concat([this.partial.block, body]));
    } else if (kind > Frame.headers) {
      this.takeControl(kind, flags, id, body);
    } else {
      if (flags & PADDED && body.readUInt8() >= body.length) throw new RangeError("a frame is shorter than its padding");
      const content = flags & PADDED ? body.subarray(1, body.length - body[0]) : body;
      const stream = this.streams.get(id);
      if (kind === Frame.headers) this.takeBlock(id, flags, flags & PRIORITY ? content.subarray(5) : content);
      else if (stream) this.takeData(stream, content, Boolean(flags & END_STREAM));
      if (kind === Frame.data) this.receivedCount += body.length;
      if (this.receivedCount > WINDOW_BYTE_COUNT / 4) {
        this.write(Frame.window, 0, 0, word(this.receivedCount));
        this.receivedCount = 0;
      }
    }
  }

  private takeBlock(id: number, flags: number, block: Buffer): void {
    this.partial = flags & END_HEADERS ? undefined : { id, flags, block };
    if (this.partial) return;
    const fields = decodeHeaders(block, this.table);
    if (this.table.entries.length) this.blocks.clear();
    else if (block.length < 1_000) this.blocks.add(Buffer.from(block), fields);
    this.takeHeaders(id, flags, fields);
  }

  private takeHeaders(id: number, flags: number, fields: Record<string, string>): void {
    const stream = this.streams.get(id);
    if (stream) this.takeFields(stream, fields, Boolean(flags & END_STREAM));
  }

  /** RFC 9113 §6.9. The error of a stream may end its connection, too (§5.4). */
  private takeWindow(stream: Stream | undefined, increment: number): void {
    if (!increment) throw new RangeError("a window grows by 0");
    if (stream) stream.credit += increment;
    else this.window += increment;
    this.checkWindow(stream ? this.windowOf(stream) : this.window);
  }

  private checkWindow(byteCount: number): void {
    if (byteCount <= WINDOW_BYTE_COUNT_MAX) return;
    this.errorCode = FLOW_CONTROL_ERROR;
    throw new RangeError("a window overflows");
  }

  private takeSettings(body: Buffer): void {
    for (let at = 0; at < body.length; at += 6) {
      const [name, value] = [body.readUInt16BE(at), body.readUInt32BE(at + 2)];
      if (name === Setting.windowSize) this.streamWindow = value;
      if (name === Setting.streamCount) this.peers.streamCountMax = Math.max(1, value);
    }
    this.checkWindow(this.streamWindow);
    // The windows of open streams change by as much (RFC 9113 §6.9.2).
    for (const stream of this.streams.values()) this.checkWindow(this.windowOf(stream));
    this.write(Frame.settings, ACK, 0, NOTHING);
    this.takeGreeting();
  }

  private takeControl(kind: Frame, flags: number, id: number, body: Buffer): void {
    const stream = this.streams.get(id);
    if (kind === Frame.window && (stream || !id)) {
      this.takeWindow(stream, body.readInt32BE() & WINDOW_BYTE_COUNT_MAX);
    } else if (kind === Frame.reset && stream) {
      this.takeReset(stream, body.readUInt32BE());
    } else if (kind === Frame.settings && flags & ACK) {
      this.takeAcknowledgement();
    } else if (kind === Frame.settings) {
      this.takeSettings(body);
    } else if (kind === Frame.ping && !(flags & ACK)) {
      this.write(Frame.ping, ACK, 0, body);
    } else if (kind === Frame.goAway) {
      this.takeGoAway(body.readInt32BE() & STREAM_ID_MAX, body.readUInt32BE(4), body.toString("utf8", 8));
    } else if (kind === Frame.push || kind === Frame.continuation) {
      throw new RangeError("a frame is out of place");
    }
  }
}
