// Runs ESLint and TypeScript's checkJs. Each check returns its report, which is empty on success.
import { fileURLToPath } from "node:url";
import { ESLint } from "eslint";
import ts from "typescript";

export const pathOf = (relative) => fileURLToPath(new URL(relative, import.meta.url));
const ROOT = pathOf("../..");

export async function lintErrors(files) {
  const eslint = new ESLint({ cwd: ROOT, overrideConfigFile: pathOf("eslint.config.js") });
  const formatter = await eslint.loadFormatter("stylish");
  return formatter.format(await eslint.lintFiles(files));
}

/** Like `tsc --checkJs FILES`, which would also report errors in the unchecked files that they import. */
export function typeErrors(files) {
  const { config } = ts.readConfigFile(pathOf("tsconfig.json"), ts.sys.readFile);
  const { options, errors } = ts.parseJsonConfigFileContent({ ...config, files }, ts.sys, pathOf("."));
  const host = ts.createCompilerHost(options);
  const program = ts.createProgram(files, options, host);
  const diagnostics = files.flatMap((file) => ts.getPreEmitDiagnostics(program, program.getSourceFile(file)));
  return ts.formatDiagnostics([...errors, ...diagnostics], host);
}
