/** `rumeur/connectors`: replicates buckets into other stores. See docs/guides/connectors.md. */
export type { ConnectorStatus, DeadLetter } from '../contract/schemas/connectors.ts';
export {
  getConnector,
  listConnectors,
  listDeadLetters,
  pauseConnector,
  removeConnector,
  resumeConnector,
  resyncConnector,
  retryDeadLetters,
} from './control.ts';
export type {
  ConnectorDefinition,
  ConnectorTransform,
  SourceRecord,
  TransformedRecord,
} from '../contract/connectors/definition.ts';
export type * from '../contract/connectors/sink.ts';
export { runConnector, type RunConnectorOptions } from './run-connector.ts';
export {
  type ConnectorVerification,
  type TargetDifference,
  verifyConnector,
  type VerifyConnectorOptions,
} from './verify.ts';
