export { freePorts } from '../../cli/ports.js';
