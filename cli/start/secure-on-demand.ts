/** The parts of `start` and `console` that only a secure peer needs. They share one chunk. */
export { findLoginCommand } from '../security/find-login-command.ts';
export { findRemoteUrl, logStartupBanner } from '../security/startup-banner.ts';
