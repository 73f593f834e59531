import { describe } from '@jest/globals';
import { whyNoBrowser } from './chromium.js';

/** `describe`, for tests that need a browser. */
export const withBrowser = whyNoBrowser() ? describe.skip : describe;
