// Type-level helpers for public methods whose result depends on their options. For example, `send` resolves to a receipt, but to a timer id
// if it gets `delay`.
//
// Overloads could express that. But if a call fits none of several overloads with its number of arguments, the compiler reports "No
// overload matches this call", and often blames the wrong option. So a public method has one signature for each number of arguments, and
// computes its result from their types. test/client/typed/released-calls.ts has the calls that must keep compiling.

/**
 * A parameter of the type `[Given] extends [unknown] ? Expected : Expected & Inferred<Given, Fields>` takes `Expected`, and the compiler
 * infers two views of the argument from the branch that is never taken. A parameter of the type `Given` would accept misspelled options.
 * Each such parameter type is exported and spells this out, so that the declarations of a user's library can name it.
 *
 * `Given` is the argument's own type. `Fields` has its properties, and is never one of the caller's type parameters, so a condition on
 * it has an answer in generic code too. Of a union, `Fields` describes only one member.
 *
 * An optional parameter is a union with `undefined`, and the compiler would infer only one member of an argument such as
 * `isLater ? { delay } : undefined`. So options that may be left out are declared as a rest parameter.
 */
export type Inferred<Given, Fields> = Given & { [Name in keyof Fields]: Fields[Name] }

/** The default of `Fields`, with which an editor offers every option. */
export type AnyFields = Readonly<Record<string, unknown>>

/**
 * `InCalls` when a method is called, and `InTypes` in `Parameters`, `ReturnType` and the mocks that are built on them. Those replace a
 * type parameter with `unknown`.
 */
export type IfCalled<Fields, InCalls, InTypes> = [Fields] extends [object] ? InCalls : InTypes

export type IfAny<Type, Then, Otherwise> = 0 extends 1 & Type ? Then : Otherwise

/** Stands for an option that is left out. Without `strictNullChecks`, `undefined` would vanish from a union. */
export interface Absent {
  readonly '~absent': true
}

/** The type of an option, with `Absent` unless the options require it. */
export type OptionType<Given, Name extends string> = string extends keyof Given
  ? Absent
  : Name extends keyof Given
    ? Given[Name] | (Record<never, never> extends Pick<Given, Name> ? Absent : never)
    : Absent

/**
 * `Set` if the option has its `Expected` type or `any`, `Unset` if it is absent or undefined, and otherwise both.
 *
 * The result is looked up in an object. For the type parameter of a generic caller, the compiler would take both branches of a
 * conditional type that directly follows another.
 */
export type IfSet<Option, Expected, Set, Unset> = Option extends unknown
  ? { set: Set; unset: Unset }[IfAny<
      Option,
      'set',
      [Option] extends [Absent | undefined] ? 'unset' : [Option] extends [Expected] ? 'set' : 'set' | 'unset'
    >]
  : never

/** No value has this type. Its name explains the compiler's error. */
export interface NotTogetherWith<Other> {
  readonly '~notTogetherWith': Other
}

type SetBeside<Fields, Other extends string, Name extends string> = Name extends unknown
  ? [Fields] extends [Record<Name | Other, unknown>]
    ? undefined extends Fields[Name | Other]
      ? never
      : Name
    : never
  : never

/** Refuses each of the options `Names` if both it and `Other` are certainly set. */
export type Exclusive<Fields, Other extends string, Names extends string> = [
  SetBeside<Fields, Other, Names>,
] extends [never]
  ? unknown
  : { readonly [Name in SetBeside<Fields, Other, Names>]?: NotTogetherWith<Other> }

/** `Options` if the argument has one of the options `Names`. Otherwise an object literal with those `Options` is refused. */
export type OnlyWith<Fields, Names extends string, Options> = [Names & keyof Fields] extends [never]
  ? unknown
  : Options

/**
 * Accepts the options `All`. An object literal is checked against all of them, but a variable only against `Common`. The reason is that
 * `'10m'` in a variable has the type `string`, so only the running call can check it. This works because the compiler checks a literal
 * against the properties of both members of the union.
 */
export type CheckedInLiterals<All extends Common, Common> =
  | All
  | (Common & { readonly ifVersion?: undefined })
