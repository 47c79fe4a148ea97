// Run with `make check-js`, which first generates the types of the API.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";
import { lintErrors, pathOf, typeErrors } from "./checks.js";

const PAGE = pathOf("../../src/etcdscope/ui/web/page/");
const MISTAKES = [pathOf("mistakes.js")];
const scripts = readdirSync(PAGE, { recursive: true }).filter((name) => /\.m?js$/.test(name));
const unchecked = readFileSync(pathOf("unchecked.txt"), "utf8").match(/^[^#\s].*/gm);
const checked = scripts.filter((name) => !unchecked.includes(name)).map((name) => PAGE + name);

test("the web UI passes the linter", async () => {
  const report = await lintErrors(checked);
  assert.ok(!report, report);
});

test("the web UI agrees with the types of the API", () => {
  const report = typeErrors(checked);
  assert.ok(!report, report);
});

test("every file in unchecked.txt exists", () => {
  assert.deepEqual(unchecked.filter((name) => !scripts.includes(name)), []);
});

test("a wrong field, an impossible value and a missing type are reported", () => {
  const report = typeErrors(MISTAKES);
  assert.match(report, /Property 'reasons' does not exist/);
  assert.match(report, /'"fine"' have no overlap/);
  assert.match(report, /Parameter 'element' implicitly has an 'any' type/);
});

test("an undefined name and raw HTML are reported", async () => {
  const report = await lintErrors(MISTAKES);
  assert.match(report, /no-undef/);
  assert.match(report, /no-restricted-properties/);
});
