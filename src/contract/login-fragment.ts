/**
 * Precedes the secret in a login link of the console. A browser sends the fragment of a URL neither to a server
 * nor in `Referer`, so no access log contains the secret.
 */
export const LOGIN_FRAGMENT = '#login=';
