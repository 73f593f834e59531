/* The shared output schemas. Building them takes time: import this module lazily, or only its types. */
export * from './diagnostics.js';
export * from './responses.js';
export * from './shared.js';
