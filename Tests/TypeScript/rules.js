// The rules of each history format, for tests that write or read values without an app.

const { FORMAT_1, LENIENT, Rules } = require("../../SDKs/TypeScript/dist/values/rules");

module.exports = { FORMAT_1, FORMAT_2: new Rules(2, false), FORMAT_3: new Rules(3, true), LENIENT, STRICT: new Rules(4, true) };
