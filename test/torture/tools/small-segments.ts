import { DEFAULT_LOG_LIMITS } from '../../../src/storage/log/log.ts';

/**
 * Makes the logs in this process start new segments and compact old ones after a few writes instead of after
 * megabytes.
 */
export const useSmallSegments = (): void =>
  void Object.assign(DEFAULT_LOG_LIMITS, { segmentBytes: 40_000, slackBytes: 80_000, maxSegments: 8 });
