// What the links of one channel share, and how each reaches its node.

import { randomInt } from "node:crypto";
import { lookup } from "node:dns/promises";
import { connect, isIP, type Socket } from "node:net";
import * as tls from "node:tls";
import type { Address, Settings } from "./settings";

/** The pause between pings for servers that punish frequent ones. */
export const RARE_PING_MILLISECONDS = 30_000;
// A server that has not answered a ping within this time is left.
const PONG_MILLISECONDS_MAX = 1_500;
// Connecting gets a second more than a ping. That doubles up to this time while no address answers.
const CONNECT_MILLISECONDS_MAX = 20_000;

export class Peers {
  token = "";
  pingMilliseconds = 1_000;
  /** What a peer has demanded. */
  pingMillisecondsMin = 1_000;
  pongMilliseconds = PONG_MILLISECONDS_MAX;
  streamCountMax = 100;
  /** The attempts to connect that have timed out. */
  silentCount = 0;
  /** The addresses of the name that was resolved last. */
  private hostCount = 1;
  /** Spreads the clients over the addresses of one name. */
  private readonly offset = randomInt(1 << 16);

  constructor(readonly settings: Settings) {}

  address(turn: number): Address {
    return this.settings.addresses[turn % this.settings.addresses.length];
  }

  /** A proxy routes by it, so it has the name that TLS has asked for. */
  authority(turn: number): string {
    const name = this.name(turn);
    return `${name.includes(":") ? `[${name}]` : name}:${this.address(turn).port}`;
  }

  private name(turn: number): string {
    return this.settings.serverName || this.address(turn).host;
  }

  nodeCount(): number {
    return this.settings.addresses.length * this.hostCount;
  }

  connectMilliseconds(): number {
    const first = this.pongMilliseconds + 1_000;
    return Math.max(first, Math.min(first * 2 ** Math.floor(this.silentCount / this.nodeCount()), CONNECT_MILLISECONDS_MAX));
  }

  slowPings(): void {
    this.pingMilliseconds = this.pingMillisecondsMin = Math.max(RARE_PING_MILLISECONDS, 2 * this.pingMilliseconds);
  }

  /** Returns what opens the socket. The turns go through the names, and then through the addresses of each. */
  async dialer(turn: number): Promise<() => Socket> {
    const [{ host, port }, name] = [this.address(turn), this.name(turn)];
    const secureContext = await this.settings.secureContext();
    const hosts = (await lookup(host, { all: true })).map((found) => found.address).sort();
    this.hostCount = hosts.length;
    const target = { host: hosts[(this.offset + Math.floor(turn / this.settings.addresses.length)) % hosts.length], port };
    const checks: tls.ConnectionOptions = {
      secureContext,
      ALPNProtocols: ["h2"],
      servername: isIP(name) ? undefined : name,
      checkServerIdentity: (_, certificate) => tls.checkServerIdentity(name, certificate),
    };
    return () => (secureContext ? tls.connect({ ...target, ...checks }) : connect(target));
  }

  /** Why the peer's certificate is refused. Bun completes a handshake whatever `checkServerIdentity` returns. */
  objection(turn: number, socket: tls.TLSSocket): string | undefined {
    // With this variable, the user has turned off the runtime's own checks.
    if (process.env.NODE_TLS_REJECT_UNAUTHORIZED === "0") return undefined;
    if (!socket.authorized) return `its certificate is refused: ${socket.authorizationError}`;
    return tls.checkServerIdentity(this.name(turn), socket.getPeerCertificate() ?? {})?.message;
  }
}
