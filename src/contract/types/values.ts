/**
 * The types of values on their way through JSON. They mirror `checkJson` and `JSON.stringify`.
 *
 * In a generic function, the compiler cannot evaluate a condition on `T`. Two patterns keep such a function
 * free of casts, and test/types/generics.test-d.ts fails without them:
 * - A value is assignable to `Fits<A, B> extends false ? X : Y` if it is assignable to `Y`.
 * - A value of the type `X extends infer R ? Y : never` is read as `Y`, with `unknown` for `R`.
 */

/** Any JSON value. */
export type Json = null | boolean | number | string | Json[] | { [member: string]: Json };

/**
 * Causes a compile error if `T` is neither JSON nor bytes, such as a `Map`, a `bigint`, a promise or nested
 * bytes. It accepts `unknown` and type parameters, whose values are checked only at run time.
 */
export type AsValue<T> = NoInfer<
  Fits<T, Uint8Array | Accepted<T>> extends false ? Uint8Array | Accepted<T> : unknown
>;

/**
 * What a read returns after a write of `T`. A `Date` becomes a string, any other object with `toJSON` becomes
 * the result of that method, and a class instance loses its methods. JSON and bytes keep their type.
 */
export type AfterJson<T> = Fits<Converted<T>, T> extends false ? KnownOr<Converted<T>, T> : T;

/** What a bucket of `T` accepts: each part of `T`, as written or as read. A bucket of `Json` accepts any type. */
export type BeforeJson<T> = NoInfer<T | (Json extends T ? unknown : PartlyConverted<T>)>;

/** Resolves to `Then` if a set, which is read as an array of strings, can have the type `T`. */
export type IfSet<T, Then> = (Json extends T ? string[] : T) extends infer Value
  ? Value extends readonly string[]
    ? Then
    : never
  : never;

/** What `patch` accepts in a bucket of `T`: some of its fields. It is `never` unless `T` can be an object. */
export type Fields<T> = unknown extends T ? object : Partial<ObjectsOf<T>>;

/** The names of the fields that an object of the type `T` may lack. */
export type RemovableField<T> = unknown extends T ? string : OptionalName<ObjectsOf<T>>;

type ObjectsOf<T> = Exclude<Extract<T, object>, readonly unknown[] | Uint8Array>;

type OptionalName<T> = T extends unknown
  ? { [K in keyof T & string]: IsOptional<T, K> extends true ? K : never }[keyof T & string]
  : never;

type IsOptional<T, K extends keyof T> = string extends K ? true : Fits<object, Pick<T, K>>;

type Fits<A, B> = [A] extends [B] ? true : false;

type KnownOr<T, Fallback> = [T] extends [infer Known] ? (unknown extends Known ? Fallback : Known) : never;

/** The types of the properties that JSON omits. */
type Omitted = undefined | symbol | ((...args: never[]) => unknown);

/** The types that a write refuses, unless they are strings or arrays, or have `toJSON`. */
type Refused = Omitted | bigint | ArrayBuffer | Iterable<unknown> | Promise<unknown>;

interface HasToJson<Result = unknown> {
  toJSON(name: string): Result;
}

/** Replaces each part of `T` that a write refuses with `never`. A `Buffer` is refused although it has `toJSON`. */
type Accepted<T> = unknown extends T ? T : AcceptedPart<Exclude<T, ArrayBufferView>>;
type AcceptedPart<T> = T extends Json | HasToJson ? T : AcceptedContainer<T>;
type AcceptedContainer<T> = T extends readonly unknown[] ? AcceptedArray<T> : AcceptedObject<T>;
/** Only a tuple is mapped, because mapping an array of a recursive type would never end. */
type AcceptedArray<T extends readonly unknown[]> = T[number][] extends T
  ? readonly Accepted<T[number]>[]
  : { [K in keyof T]: Accepted<T[K]> };
type AcceptedObject<T> = T extends Refused ? never : { [K in keyof T]: Accepted<T[K]> | Omitted };

type PartlyConverted<T> = Fits<Converted<T>, T> extends false ? Converted<T, HasToJson> : never;

/** Applies `toJSON` and removes methods, at every depth. A part of the type `Kept` may also stay as it is. */
type Converted<T, Kept = never> = T extends Json | Uint8Array ? T : ConvertedPart<T, Kept>;
type ConvertedPart<T, Kept> =
  T extends HasToJson<infer Result>
    ? ConvertedContainer<Result, Kept> | Extract<T, Kept>
    : ConvertedContainer<T, Kept>;
type ConvertedContainer<T, Kept> = T extends readonly unknown[]
  ? ConvertedArray<T, Kept>
  : ConvertedObject<T, Kept>;
type ConvertedArray<T extends readonly unknown[], Kept> = T[number][] extends T
  ? ConvertedList<T, Kept>
  : { [K in keyof T]: Converted<T[K], Kept> };
type ConvertedList<T extends readonly unknown[], Kept> = T extends unknown[]
  ? Converted<T[number], Kept>[]
  : readonly Converted<T[number], Kept>[];
type ConvertedObject<T, Kept> = T extends object
  ? { [K in keyof T as StoredName<K, T[K]>]: Converted<T[K], Kept> }
  : T;
type StoredName<Name, Value> = Value extends NonNullable<Omitted> ? never : Exclude<Name, symbol>;
