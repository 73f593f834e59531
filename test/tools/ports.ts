export { findFreePorts } from '../../cli/free-ports.ts';
