// Runs one test file with jest-circus, but lets Node.js load its modules.
//
// Jest's sandbox would load and compile the thousand modules of the engine again for each file, which takes more CPU
// than most tests. Here, the files of a worker share the product's modules. Each has its own copy of those in test/.
// A file that mocks a module needs the sandbox, and gets it.
import { readFileSync } from 'node:fs';
import { createRequire, registerHooks } from 'node:module';
import { relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import circusRunner from 'jest-circus/runner';
import { createJestObject, TEST_TIMEOUT } from './create-jest-object.mjs';

const require = createRequire(import.meta.url);
const runCircus = circusRunner.default;
const TEST_FOLDER = new URL('../../', import.meta.url).href;
const GLOBALS = new URL('globals.mjs', import.meta.url).href;
const EVENT_HANDLERS = Symbol.for('EVENT_HANDLERS');

let fileCount = 0;

registerHooks({
  resolve(specifier, context, resolveNext) {
    const resolved = resolveNext(specifier === '@jest/globals' ? GLOBALS : specifier, context);
    if (!resolved.url.startsWith(TEST_FOLDER) || !context.parentURL?.includes('?file=')) return resolved;
    return { ...resolved, url: resolved.url + new URL(context.parentURL).search };
  },
});

/** jest-circus keeps the tests of a file in its module and in a global, and expects the sandbox to discard both. */
function loadCircusAgain(path) {
  globalThis[EVENT_HANDLERS] = undefined;
  delete require.cache[path];
  return require(path);
}

/** Replaces Jest's module loader. */
const nativeRuntime = {
  requireInternalModule: loadCircusAgain,
  requireModule: require,
  unstable_shouldLoadAsEsm: () => true,
  unstable_importModule: (path) => import(`${pathToFileURL(path).href}?file=${fileCount}`),
  setGlobalsForRuntime() {},
  enterTestCode() {},
  leaveTestCode() {},
};

/** Returns an environment that adds the seed of seeds.ts to each failure. */
function createEnvironment(global, path) {
  const script = process.env.RUMEUR_TEST === 'long' ? 'test:long' : 'jest';
  let message;
  global.reportSeed = (seed) => {
    message = `Repeat the random choices with: RUMEUR_SEED=${seed} npm run ${script} -- ${path}`;
  };
  return {
    global,
    handleTestEvent({ name, test }) {
      if (name !== 'test_done' || test.errors.length === 0 || !message) return;
      test.errors.push({ message, stack: message });
    },
  };
}

function restoreVariables(saved) {
  for (const name of Object.keys(process.env)) {
    if (!(name in saved)) delete process.env[name];
  }
  Object.assign(process.env, saved);
}

export default async function runFile(globalConfig, config, sandbox, runtime, path, sendMessage) {
  const name = relative(config.rootDir, path);
  if (readFileSync(path, 'utf8').includes('unstable_mockModule')) {
    return runCircus(
      globalConfig,
      config,
      createEnvironment(sandbox.global, name),
      runtime,
      path,
      sendMessage,
    );
  }
  fileCount++;
  const variables = { ...process.env };
  const jest = createJestObject(config);
  globalThis.jest = jest;
  const environment = createEnvironment(globalThis, name);
  try {
    return await runCircus(globalConfig, config, environment, nativeRuntime, path, sendMessage);
  } finally {
    jest.useRealTimers();
    jest.restoreAllMocks();
    restoreVariables(variables);
    globalThis[TEST_TIMEOUT] = undefined;
  }
}
