import swc from '@swc/jest';

/**
 * Jest runs each test file in a vm context, where every access to a global calls an interceptor. These calls
 * take a fifth of the run time of a simulated cluster. To avoid them, this transform copies the globals below
 * into module-level constants. The list contains only globals that tests never replace.
 */
const NAMES = [
  'Array',
  'ArrayBuffer',
  'BigInt',
  'BigUint64Array',
  'Blob',
  'Boolean',
  'DataView',
  'Error',
  'Infinity',
  'JSON',
  'Map',
  'Math',
  'Number',
  'Object',
  'Promise',
  'Set',
  'String',
  'Symbol',
  'Uint8Array',
  'Uint32Array',
  'WeakMap',
];
const PREFIX = `const { ${NAMES.join(', ')} } = globalThis; `;
const VERSION = '1';

/** Inserts the constants at the start of the first line, so that line numbers do not change. */
const prefixed = (result) => ({ ...result, code: PREFIX + result.code });

export default {
  createTransformer(options) {
    const compiler = swc.createTransformer(options);
    return {
      canInstrument: compiler.canInstrument,
      process: (...args) => prefixed(compiler.process(...args)),
      processAsync: async (...args) => prefixed(await compiler.processAsync(...args)),
      getCacheKey: (...args) => `${compiler.getCacheKey(...args)} ${VERSION} ${PREFIX}`,
    };
  },
};
