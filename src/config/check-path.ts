import { isUrl } from '../model/base/address-checks.ts';
import { RumeurError } from '../model/base/errors.ts';

const HOME_PREFIX = /^~([/\\]|$)/;
/** Matches `C:\`, `C:/`, `\`, `.\` and `..\`. A backslash inside a name is valid, and systemd uses it. */
const WINDOWS_PREFIX = /^([a-z]:[/\\]|\.{0,2}\\)/i;
/** Matches `C:`, `\\?\` and `\\?\C:`. */
const WINDOWS_ROOT = /^(\\\\\?\\)?([a-z]:)?/i;
/** After a colon, NTFS would write to a hidden stream of another file. */
const FORBIDDEN_ON_WINDOWS = /[<>:"|?*\p{Cc}]/u;

/**
 * Refuses a path that this system would not read as the user meant it. The error omits the path, because the
 * user may have passed a secret instead of its file.
 * @param subject the field or the argument that holds the path
 */
export function checkPath(path: string, subject: string, code: 'CONFIG_INVALID' | 'ARGUMENT_INVALID'): void {
  if (HOME_PREFIX.test(path)) {
    throw new RumeurError(code, `${subject} starts with "~", which Rumeur does not expand`, {
      hint: 'write the full path of your home directory, or ./~ for a directory that is named "~"',
    });
  }
  if (isUrl(path)) {
    throw new RumeurError(code, `${subject} is a URL`, { hint: 'pass a path on this machine' });
  }
  const isWindows = process.platform === 'win32';
  const isWindowsPath = WINDOWS_PREFIX.test(path) || path.endsWith('\\');
  if (!isWindows && isWindowsPath) {
    throw new RumeurError(code, `${subject} is a Windows path, but this system is not Windows`, {
      hint: 'use forward slashes, and no drive letter',
    });
  }
  const belowRoot = path.replace(WINDOWS_ROOT, '');
  if (isWindows && FORBIDDEN_ON_WINDOWS.test(belowRoot)) {
    throw new RumeurError(code, `${subject} contains a character that Windows does not allow in a path`, {
      hint: 'remove < > : " | ? and *. Use forward slashes, because a backslash is an escape in JSON and before a quote',
    });
  }
}
