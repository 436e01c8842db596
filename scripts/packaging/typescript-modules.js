// Writes the TypeScript SDK in the folder of its argument as ES modules, into dist/esm. tsc has checked the types already.
//
// A bundle that is an ES module cannot `require` Node's modules. So bundlers get these files, by the condition "module" of
// package.json, also for `require`. Node.js ignores that condition. Either way, a program has one copy of the SDK's state.

const { mkdirSync, readFileSync, writeFileSync } = require("node:fs");
const { dirname, join, relative, resolve } = require("node:path");
const ts = require("typescript");

const folder = resolve(process.argv[2]);
const outDir = join(folder, "dist/esm");
const { config } = ts.readConfigFile(join(folder, "tsconfig.json"), ts.sys.readFile);
const { options, fileNames } = ts.parseJsonConfigFileContent(config, ts.sys, folder);
const compilerOptions = { ...options, module: ts.ModuleKind.ES2022, sourceMap: false };

for (const file of fileNames) {
  const target = join(outDir, relative(join(folder, "src"), file).replace(/\.ts$/, ".js"));
  const { outputText } = ts.transpileModule(readFileSync(file, "utf8"), { compilerOptions });
  mkdirSync(dirname(target), { recursive: true });
  // An ES module names the suffix of each file that it imports.
  writeFileSync(target, outputText.replace(/^((?:import|export) (?:.* from )?"\.[^"]*)";$/gm, '$1.js";'));
}
writeFileSync(join(outDir, "package.json"), '{ "type": "module" }\n');
