// Checks the types of the web UI as `tsc` does, and that no value which is used as a message has a field that the message lacks.
// `tsc` alone accepts such a field in a spread, in a variable and in the result of a function.
/* eslint-env node */
const path = require("path");
const ts = require("typescript");

const { config } = ts.readConfigFile(path.join(__dirname, "tsconfig.json"), ts.sys.readFile);
const { fileNames, options } = ts.parseJsonConfigFileContent(config, ts.sys, __dirname);
const program = ts.createProgram(fileNames, options);
const checker = program.getTypeChecker();

/** @param {ts.Type} type @returns {ts.Type[]} */
const alternatives = (type) => (type.isUnion() ? type.types : [type]);

/** @param {ts.Type} type */
const isMessage = (type) => type.symbol?.declarations?.[0].getSourceFile().fileName.endsWith("/api.d.ts");

/** @param {ts.Type} type of a list or a map */
const elementOf = (type) => (type.flags & ts.TypeFlags.Object ? type.getNumberIndexType() ?? type.getStringIndexType() : undefined);

/** @param {ts.Type} given @param {ts.Type} expected @param {ts.Node} node @returns {Generator<string>} */
function* unknownFields(given, expected, node) {
  const wanted = expected.getNonNullableType();
  for (const type of alternatives(given).filter((one) => one !== wanted)) {
    const [element, wantedElement] = [elementOf(type), elementOf(wanted)];
    if (element && wantedElement && isMessage(wantedElement)) yield* unknownFields(element, wantedElement, node);
    if (!isMessage(wanted)) continue;
    if (type.flags & ts.TypeFlags.NonPrimitive) yield `The type "object" hides the fields of ${wanted.symbol.name}.`;
    if (!(type.flags & ts.TypeFlags.StructuredType)) continue;
    for (const property of type.getProperties()) {
      const [value, field] = [checker.getTypeOfSymbolAtLocation(property, node), wanted.getProperty(property.name)];
      if (field) yield* unknownFields(value, checker.getTypeOfSymbolAtLocation(field, node), node);
      else if (!(value.flags & ts.TypeFlags.Undefined)) yield `${wanted.symbol.name} has no field "${property.name}".`;
    }
  }
}

/** @type {{place: string, text: string}[]} */
const mistakes = [];

/** @param {ts.SourceFile | undefined} file @param {number} position */
const placeOf = (file, position) =>
  (file ? `${path.relative(".", file.fileName)}:${file.getLineAndCharacterOfPosition(position).line + 1}` : "tsconfig.json");

/** @param {ts.Node} node */
function visit(node) {
  const expected = ts.isExpressionNode(node) && checker.getContextualType(node);
  // TypeScript expects `b` in `a || b` to have the type of `a`. The whole expression is checked instead.
  const isOperand = node.parent?.operatorToken && node.parent.operatorToken.kind !== ts.SyntaxKind.EqualsToken;
  if (expected && !isOperand) {
    const place = placeOf(node.getSourceFile(), node.getStart());
    for (const text of unknownFields(checker.getTypeAtLocation(node), expected, node)) mistakes.push({ place, text });
  }
  ts.forEachChild(node, visit);
}

for (const { file, start, messageText } of ts.getPreEmitDiagnostics(program)) {
  mistakes.push({ place: placeOf(file, start), text: ts.flattenDiagnosticMessageText(messageText, "\n") });
}
program.getSourceFiles().filter((file) => !file.isDeclarationFile).forEach(visit);

// The check tests itself: it must find the misspelt word that ends each marked line of misspelt.js.
const samples = program.getSourceFile(path.join(__dirname, "misspelt.js"));
const planted = new Map([...samples.text.matchAll(/\/\/ Refused: (\w+)/g)].map((mark) => [placeOf(samples, mark.index), mark[1]]));
const lines = new Set(mistakes.filter(({ place }) => !planted.has(place)).map(({ place, text }) => `${place}: ${text}`));
for (const [place, word] of planted) {
  if (!mistakes.some((found) => found.place === place && found.text.includes(word))) lines.add(`${place}: The check accepts "${word}".`);
}
for (const line of lines) console.error(line);
process.exitCode = lines.size ? 1 : 0;
