/**
 * The output schemas, and the types that are inferred from them. Importing this folder loads Zod and builds
 * the schemas, which is slow. Use `import type` or a lazy import instead.
 */
export * from './lock-and-admin-replies.ts';
export * from './shared-reply-fields.ts';
export * from './buckets.ts';
export * from './clients.ts';
export * from './compaction.ts';
export * from './kv-replies.ts';
export * from './diagnostics.ts';
export * from './status.ts';
