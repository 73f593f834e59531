/**
 * The output schemas, and the types that derive from them. Building the schemas takes time and loads Zod:
 * use `import type` for this folder, or import it lazily.
 */
export * from './admin.js';
export * from './common.js';
export * from './data.js';
export * from './diagnostics.js';
export * from './status.js';
