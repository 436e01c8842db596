// The rules of each history format, for tests that write or read values without an app.

const { FORMAT_1, LENIENT, Rules } = require("../../SDKs/TypeScript/dist/values/rules");

module.exports = { FORMAT_1, FORMAT_2: new Rules(2, false), LENIENT, STRICT: new Rules(3, true) };
