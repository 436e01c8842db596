// Prints the public declarations of the built package in the folder of its argument, one a line. check_sdk_api.py compares them.

const { readFileSync } = require("node:fs");
const { join, resolve } = require("node:path");
const ts = require("typescript");

const folder = resolve(process.argv[2]);
const manifest = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
const entries = Object.entries(manifest.exports)
  .filter(([, files]) => files.types)
  .map(([path, files]) => [join(manifest.name, path), join(folder, files.types)]);
// Without libraries, only the package's own types have declarations.
const program = ts.createProgram({ rootNames: entries.map(([, file]) => file), options: { noLib: true, types: [] } });
const checker = program.getTypeChecker();
const printer = ts.createPrinter({ removeComments: true });
const reached = new Set();

function text(node) {
  const printed = printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile());
  return printed.replace(/\s+/g, " ").replace(/^(export )?(declare )?|;$/g, "");
}

function reach(symbol) {
  if (!symbol || symbol.flags & ts.SymbolFlags.TypeParameter) return;
  reached.add(symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol);
}

function reachTypes(node) {
  if (ts.isTypeReferenceNode(node)) reach(checker.getSymbolAtLocation(node.typeName));
  if (ts.isExpressionWithTypeArguments(node)) reach(checker.getSymbolAtLocation(node.expression));
  ts.forEachChild(node, reachTypes);
}

/** A class or an interface has a line for itself, and one for each member. */
function lines(node) {
  if (!node.members) return [text(node)];
  const parameters = node.typeParameters ? `<${node.typeParameters.map(text).join(", ")}>` : "";
  const kind = ts.isClassDeclaration(node) ? "class" : ts.isEnumDeclaration(node) ? "enum" : "interface";
  const head = [`${kind} ${node.name.text}${parameters}`, ...(node.heritageClauses ?? []).map((clause) => text(clause).trim())];
  const members = node.members.filter((member) => !(ts.getCombinedModifierFlags(member) & ts.ModifierFlags.Private));
  return [head.join(" "), ...members.map(text)];
}

for (const [title, file] of entries) {
  for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))) {
    console.log(`${title}: ${symbol.name}`);
    reach(symbol);
  }
}
// The loop also visits the symbols that it adds.
for (const symbol of reached) {
  for (const node of symbol.declarations ?? []) {
    for (const line of lines(node)) console.log(`${symbol.name}: ${line}`);
    reachTypes(node);
  }
}
