export { findFreePorts } from '../../cli/free-ports.js';
