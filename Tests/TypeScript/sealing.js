// The codec of sealing.py.

const { setTimeout: sleep } = require("node:timers/promises");
const { decode, encode } = require("../../SDKs/TypeScript/dist/wire/protobuf");

const SEALED = Buffer.from("binary/sealed");

exports.sealing = {
  encode: (payloads) =>
    sleep(
      5 * Math.random(),
      payloads.map((one) => ({ metadata: { encoding: SEALED }, data: encode("Payload", one).reverse() })),
    ),
  decode: (payloads) =>
    sleep(
      5 * Math.random(),
      payloads.map((one) => (SEALED.equals(one.metadata.encoding) ? decode("Payload", Buffer.from(one.data).reverse()) : one)),
    ),
};
