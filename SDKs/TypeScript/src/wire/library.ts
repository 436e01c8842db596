// The same calls through `node:http2`.

import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from "node:http2";
import type { Socket } from "node:net";
import { ignore } from "../errors";
import { Link, type Stream, WINDOW_BYTE_COUNT } from "./link";

export class LibraryLink extends Link {
  private session?: ClientHttp2Session;
  private readonly requests = new WeakMap<Stream, ClientHttp2Stream>();
  /** The streams of which the library still has a piece. */
  private readonly writing = new WeakSet<Stream>();

  protected attach(socket: Socket): void {
    const settings = { enablePush: false, initialWindowSize: WINDOW_BYTE_COUNT };
    const limits = { maxSessionMemory: 1_000, maxOutstandingSettings: 1_000 };
    // The URL has no effect, because the socket and the headers are given.
    const session = connect("http://localhost", { createConnection: () => socket, settings, ...limits });
    this.session = session;
    session.on("error", (error) => this.close(`${error.message}; check the port and the TLS settings`));
    session.on("goaway", (code, lastId, text) => this.takeGoAway(lastId, code, String(text ?? "")));
    session.on("localSettings", () => {
      this.hear();
      this.takeAcknowledgement();
      this.pump();
    });
    session.on("remoteSettings", ({ maxConcurrentStreams = Infinity }) => {
      if (session.destroyed) return;
      this.hear();
      this.peers.streamCountMax = Math.max(1, maxConcurrentStreams);
      if (this.isGreeted) return;
      // Settings change only the windows of streams (RFC 9113 §6.9.2).
      session.setLocalWindowSize(WINDOW_BYTE_COUNT);
      for (const stream of [...this.calls].slice(this.peers.streamCountMax)) this.turnAway(stream, "it allows too few streams");
      this.takeGreeting();
      this.pump();
    });
  }

  protected send(stream: Stream, byteCount: number): number {
    const size = Math.min(stream.unsentCount, byteCount);
    if (!size || this.writing.has(stream) || !this.calls.has(stream)) return 0;
    const request = this.requests.get(stream) ?? this.begin(stream);
    if (!request) return 0;
    const piece = stream.request.subarray(stream.sentCount, stream.sentCount + size);
    const written = (): void => {
      this.writing.delete(stream);
      this.renew(stream);
      this.pump();
    };
    stream.sentCount += size;
    this.writing.add(stream);
    if (stream.unsentCount) request.write(piece, written);
    else request.end(piece, written);
    return size;
  }

  private begin(stream: Stream): ClientHttp2Stream | undefined {
    const { session } = this;
    if (!session || session.closed || session.destroyed) {
      this.isOpen = false;
      this.turnAway(stream, "the server refuses new calls");
      return undefined;
    }
    const request = session.request(this.headers(stream));
    const heard = (): boolean => {
      this.hear();
      return this.calls.has(stream);
    };
    const ended = (): void => {
      if (!this.calls.has(stream)) return;
      if (stream.fields?.["grpc-status"] !== undefined) this.finish(stream, true);
      else if (session.destroyed || this.socket?.destroyed) this.close("the connection is lost");
      else if (stream.fields && !request.rstCode) this.finish(stream, true);
      // After a GOAWAY, the library itself refuses the requests that it has yet to send. None has acted (RFC 9113 §8.7).
      else if (!this.isOpen && request.rstCode === constants.NGHTTP2_REFUSED_STREAM)
        this.turnAway(stream, "the server refuses new calls", true);
      else this.takeReset(stream, request.rstCode);
    };
    stream.id = this.nextId;
    this.nextId += 2;
    this.requests.set(stream, request);
    for (const event of ["response", "trailers"])
      request.on(event, (fields) => heard() && this.takeFields(stream, fields, false));
    request.on("data", (piece: Buffer) => heard() && this.takeData(stream, piece, false));
    return request.on("end", ended).on("close", ended).on("error", ignore);
  }

  protected isBlocked(stream: Stream): boolean {
    return this.writing.has(stream);
  }

  protected release(stream: Stream, hasEnded: boolean): void {
    if (!this.isClosed && (!hasEnded || this.writing.has(stream))) this.requests.get(stream)?.close(constants.NGHTTP2_CANCEL);
  }

  protected ping(): void {
    // A session that is closing sends no pings. The deadlines end its calls.
    if (this.session?.closed) this.hear();
    else if (!this.session?.destroyed) this.session?.ping((error) => error || this.hear());
  }

  protected askForReceipt(): void {
    // Within one iteration of the event loop, the library would send the settings before the data.
    setImmediate(() => this.session?.destroyed || this.session?.settings({}));
  }

  protected sayGoodbye(): void {
    this.session?.destroy();
  }

  protected hangUp(): void {
    // While the library is reading, it writes its GOAWAY only afterwards.
    setImmediate(() => super.hangUp());
  }
}
