import { LIMITS } from '../../../src/storage/log/log.js';

/** In this process logs roll and compact after a few writes: with their own sizes a test would write megabytes before. */
export const useSmallSegments = (): void =>
  void Object.assign(LIMITS, { segmentBytes: 40_000, slackBytes: 80_000, manySegments: 8 });
