import { RumeurError } from '../../model/base/errors.ts';
import type { SinkSession } from '../../contract/connectors/sink.ts';

/**
 * Returns the URL from the option `url` or `urlFile`.
 * @throws `CONFIG_INVALID`, which does not quote the URL, because it may contain a password
 */
export async function readTargetUrl(
  { url = '', urlFile }: { readonly url?: string | undefined; readonly urlFile?: string | undefined },
  { readSecret }: SinkSession,
  protocols: readonly string[],
): Promise<URL> {
  const text = urlFile === undefined ? url : await readSecret(urlFile);
  const parsed = URL.canParse(text) ? new URL(text) : undefined;
  if (parsed && protocols.includes(parsed.protocol)) return parsed;
  const prefixes = protocols.map((protocol) => `${protocol}//`).join(' or ');
  throw new RumeurError('CONFIG_INVALID', 'the URL of the target is not valid', {
    hint: `start it with ${prefixes}, and percent-encode special characters in a password`,
  });
}
