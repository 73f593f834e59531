/** The descriptions of the API, which share most of their code. One dynamic import loads them all. */
export { buildAsyncApi } from './asyncapi.ts';
export { buildOpenApi } from './openapi.ts';
export { CONTENT_SECURITY_POLICY, renderDocsPage } from './reference-page/page.ts';
