/**
 * The output schemas, and the types that are inferred from them. Importing this folder loads Zod and builds
 * the schemas, which is slow. Use `import type` or a lazy import instead.
 */
export * from './lock-and-admin-replies.js';
export * from './shared-reply-fields.js';
export * from './buckets.js';
export * from './clients.js';
export * from './kv-replies.js';
export * from './diagnostics.js';
export * from './status.js';
