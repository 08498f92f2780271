// Type-level helpers for public methods whose result depends on their options. For example, `send` resolves to a receipt, but to a timer id
// if it gets `delay`.
//
// Overloads could express that. But if a call fits none of several overloads with its number of arguments, the compiler reports "No
// overload matches this call", and often blames the wrong option. So a public method has one signature for each number of arguments, and
// computes its result from their types.

/**
 * Lets a method check its options against a fixed type, and still learn their exact type. A parameter of the type `Given` would do the
 * latter, but would accept misspelled options. So the parameter has the type
 * `[Given] extends [unknown] ? Expected : Expected & Inferred<Given, Fields>`. The condition is always true, so the argument must be
 * `Expected`. Yet the compiler infers `Given` and `Fields` from the other branch. Each such parameter type is exported and spells this out,
 * so that the declarations of a user's library can name it.
 *
 * `Given` is the argument's own type. `Fields` has its properties, and is never one of the caller's type parameters, so a condition on it
 * has an answer in generic code too. Of a union, `Fields` describes only one member.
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

/**
 * The type of the option `Name` in `Given`. For `delay`, it is `number` in `{ delay: number }`, includes `Absent` as well in
 * `{ delay?: number }`, and is only `Absent` in `{}` and in a type with an index signature.
 */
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
interface NotTogetherWith<Other> {
  readonly '~notTogetherWith': Other
}

type SetBeside<Fields, Other extends string, Name extends string> = Name extends unknown
  ? [Fields] extends [Record<Name | Other, unknown>]
    ? undefined extends Fields[Name | Other]
      ? never
      : Name
    : never
  : never

/**
 * Refuses each of the options `Names` if both it and `Other` are certainly set. With `Exclusive<Fields, 'delay', 'at'>`, `{ delay, at }`
 * does not compile, unless one of the two may be undefined.
 */
export type Exclusive<Fields, Other extends string, Names extends string> = [
  SetBeside<Fields, Other, Names>,
] extends [never]
  ? unknown
  : { readonly [Name in SetBeside<Fields, Other, Names>]?: NotTogetherWith<Other> }

/**
 * Allows the `Options` only if the argument also has one of the options `Names`. For example, `{ delay, timerId }` compiles. In the literal
 * `{ timerId }`, the compiler reports `timerId` as an unknown property.
 */
export type OnlyWith<Fields, Names extends string, Options> = [Names & keyof Fields] extends [never]
  ? unknown
  : Options

/**
 * Accepts the options `All`. An object literal is checked against all of them, but a variable only against `Common`. So the literal
 * `{ delay: '10x' }` does not compile. The variable in `const options = { delay: '10m', signal }` does, although its `delay` has the type
 * `string`, which only the running call can check. This works because the compiler checks a literal against the properties of both members
 * of the union.
 *
 * `ifVersion` only stands for a property that `Common` lacks. It does not keep `ifVersion` out of a variable.
 */
export type CheckedInLiterals<All extends Common, Common> =
  | All
  | (Common & { readonly ifVersion?: undefined })
