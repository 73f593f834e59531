/** `rumeur/connectors`: replicates buckets into other stores. See docs/guides/connectors.md. */
export type { ConnectorStatus, DeadLetter } from '../contract/schemas/connectors.js';
export {
  getConnector,
  listConnectors,
  listDeadLetters,
  pauseConnector,
  removeConnector,
  resumeConnector,
  resyncConnector,
  retryDeadLetters,
} from './control.js';
export type {
  ConnectorDefinition,
  ConnectorTransform,
  SourceRecord,
  TransformedRecord,
} from '../contract/connectors/definition.js';
export type * from '../contract/connectors/sink.js';
export { runConnector, type RunConnectorOptions } from './run-connector.js';
export {
  type ConnectorVerification,
  type TargetDifference,
  verifyConnector,
  type VerifyConnectorOptions,
} from './verify.js';
