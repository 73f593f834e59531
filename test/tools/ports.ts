export { freePorts } from '../../cli/free-ports.js';
