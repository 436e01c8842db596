// Seeded choices for the generated tests.

const { createHash } = require("node:crypto");

class Dice {
  count = 0;

  constructor(seed) {
    this.seed = seed;
  }

  below(limit) {
    return (
      createHash("sha1")
        .update(`${this.seed} ${this.count++}`)
        .digest()
        .readUInt32BE() % limit
    );
  }

  pick(choices) {
    return choices[this.below(choices.length)];
  }

  /** From 1 to `countMax` of them. */
  several(countMax, make) {
    return Array.from({ length: 1 + this.below(countMax) }, make);
  }
}

module.exports = { Dice };
