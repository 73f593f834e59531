import { DEFAULT_LOG_LIMITS } from '../../../src/storage/log/log.js';

/** In this process logs roll and compact after a few writes: with their own sizes a test would write megabytes before. */
export const useSmallSegments = (): void =>
  void Object.assign(DEFAULT_LOG_LIMITS, { segmentBytes: 40_000, slackBytes: 80_000, maxSegments: 8 });
