/** The parts of `start` that only a secure peer needs. They share one chunk. */
export { findLoginCommand } from '../security/find-login-command.js';
export { logStartupBanner } from '../security/startup-banner.js';
