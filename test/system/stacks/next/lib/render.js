import { randomUUID } from 'node:crypto';

/** Identifies one render, so that a test can distinguish a cached result from a new one. */
export const createRenderId = async () => `[[${process.env.SERVER_NAME} ${randomUUID()}]]`;
