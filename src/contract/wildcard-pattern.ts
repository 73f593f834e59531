export * from '../model/base/wildcard-pattern.ts';
