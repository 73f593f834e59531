/** The descriptions of the API, which share most of their code. One dynamic import loads them all. */
export { buildAsyncApi } from './asyncapi.js';
export { buildOpenApi } from './openapi.js';
export { CONTENT_SECURITY_POLICY, renderDocsPage } from './reference-page/page.js';
