/** Names for the HTTP status codes that Rumeur sends or interprets (RFC 9110 and RFC 6585). */
export const HTTP_STATUS = {
  ok: 200,
  multipleChoices: 300,
  notModified: 304,
  badRequest: 400,
  forbidden: 403,
  notFound: 404,
  methodNotAllowed: 405,
  gone: 410,
  unsupportedMediaType: 415,
  upgradeRequired: 426,
  tooManyRequests: 429,
  internalServerError: 500,
  notImplemented: 501,
  serviceUnavailable: 503,
} as const;
