/** The data of a sample application. The compiler runs the tests of this folder: nothing calls their functions. */

export interface Todo {
  readonly id: string;
  text: string;
  done?: boolean;
  note?: string | undefined;
  labels: readonly string[];
  owner: { name: string } | null;
}

export interface Post {
  title: string;
  createdAt: Date;
  editedAt?: Date;
  replies: Post[];
}

export type Shape = { kind: 'circle'; radius: number } | { kind: 'line'; drawnAt: Date };

export type Nested<T> = T | readonly Nested<T>[] | { readonly [name: string]: Nested<T> };

export declare class Account {
  private readonly pin: number;
  balance: number;
  deposit(amount: number): void;
}

type IsAny<T> = 0 extends 1 & T ? true : false;
type Mismatch<A, B> = [A, B, IsAny<A>] extends [B, A, IsAny<B>] ? [] : [actual: A];

/** `expectType(value).toBe<T>()` compiles only if the two types are assignable to each other. */
export declare function expectType<A>(value: A): { toBe<B>(...mismatch: Mismatch<A, B>): B };
