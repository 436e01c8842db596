// As python_probe.py.

const { createHash, randomBytes } = require("node:crypto");
const { setTimeout: sleep } = require("node:timers/promises");
const { Channel } = require("../../SDKs/TypeScript/dist/wire/channel");
const { Settings } = require("../../SDKs/TypeScript/dist/wire/settings");

async function call(channel, size, timeout) {
  const sent = randomBytes(size);
  const [code, answer] = await new Promise((resolve) =>
    channel.freeLink().call("/echo", sent, timeout * 1_000, (...end) => resolve(end)),
  );
  const isDifferent = code === "OK" && !answer.equals(sent) && !answer.equals(createHash("sha256").update(sent).digest());
  console.log(isDifferent ? "DIFFERENT" : code);
}

async function main({ address, sizes, rounds = 1, first_id: firstId = 1, timeout = 120, transport, beats }) {
  for (let round = 0; round < rounds; round++) {
    const channel = new Channel(new Settings(address, { transport }));
    channel.peers.pongMilliseconds = 120_000;
    channel.freeLink().nextId = firstId;
    const calls = Promise.all(sizes.map((size) => call(channel, size, timeout)));
    while (beats && !(await Promise.race([calls, sleep(100)]))) await call(channel, 1, timeout);
    await calls;
    channel.close();
  }
}

main(JSON.parse(process.argv[2]));
