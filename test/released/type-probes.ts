// Writes small programs around each public method of a release, and finds those that compile with it but not with a later version.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Overload, type PublicMethod, readPublicApi } from './public-methods.ts'
import { TSC } from './release-files.ts'

export interface Probe {
  readonly method: string
  readonly kind: 'wrapper' | 'fake' | 'call'
  /** An expression on one line. */
  readonly code: string
}

export interface Comparison {
  readonly methods: readonly string[]
  /** The probes that compile with the older version. */
  readonly valid: readonly Probe[]
  /** Those of them that the newer version refuses, with the compiler's message. */
  readonly broken: ReadonlyMap<Probe, string>
}

const HELPERS = 'declare function some<T>(): T; declare function read<T>(value: T): void;'
const FLAGS =
  '--ignoreConfig --pretty false --noEmit --declaration --strict --skipLibCheck --module nodenext --target esnext --types node'

/** Probes that spell out the types of one overload. */
function probesOfOverload(
  { owner, key }: PublicMethod,
  { typeParameters, parameters, result }: Overload,
): readonly Omit<Probe, 'method'>[] {
  const [type, real] = [`${owner}['${key}']`, `some<${owner}>().${key}`]
  const names = parameters.map((_, i) => `p${i}`).join()
  const typed = parameters.map(({ type, isOptional }, i) => `p${i}${isOptional ? '?' : ''}: ${type}`).join()
  const values = parameters.map(({ type }) => `some<${type}>()`)
  const derived = parameters.map((_, i) => `some<Parameters<${type}>[${i}]>()`)
  const lengths = [...parameters.flatMap(({ isOptional }, i) => (isOptional ? i : [])), parameters.length]
  const uses = parameters.map(({ type, callback }, i) =>
    callback === null
      ? `read<${type}>(p${i});`
      : `read<${callback.result}>(p${i}(${Array(callback.arity).fill('some<never>()').join()}));`,
  )
  const withOptions = parameters.flatMap(({ type, options }, i) =>
    options.map(([name, option]) =>
      values.with(i, `{ ...some<NonNullable<${type}>>(), ${name}: some<${option}>() }`),
    ),
  )
  const wrappers = [
    `read<${type}>((${names}) => ${real}(${names}))`,
    `${typeParameters}(${typed}): ${result} => ${real}(${names})`,
    ...lengths.map((length) => `${real}(${derived.slice(0, length).join()})`),
  ]
  const fakes = [
    `read<${type}>((${names}) => { ${uses.join(' ')} return some<${result}>() })`,
    `read<${type}>(${typeParameters}(${typed}) => some<${result}>())`,
    `read<${type}>((${names}) => some<any>())`,
    `read<ReturnType<${type}>>(some<${result}>())`,
  ]
  const calls = [...lengths.map((length) => values.slice(0, length)), ...withOptions].map(
    (given) => `${typeParameters}(): ${result} => ${real}(${given.join()})`,
  )
  return [
    ...wrappers.map((code) => ({ kind: 'wrapper' as const, code })),
    ...fakes.map((code) => ({ kind: 'fake' as const, code })),
    ...calls.map((code) => ({ kind: 'call' as const, code })),
  ]
}

function probesOf(method: PublicMethod): readonly Probe[] {
  const [type, real] = [`${method.owner}['${method.key}']`, `some<${method.owner}>().${method.key}`]
  const wrappers = [
    `read<${type}>((...all) => ${real}(...all))`,
    `(...all: Parameters<${type}>): ReturnType<${type}> => ${real}(...all)`,
    // The declarations of a library that exports this must be able to name every type in the signature.
    `${real}.bind(some<${method.owner}>())`,
  ].map((code) => ({ kind: 'wrapper' as const, code }))
  const all = [...wrappers, ...method.overloads.flatMap((overload) => probesOfOverload(method, overload))]
  return all.map((probe) => ({ ...probe, method: method.name }))
}

/** @throws Error if the compiler fails for another reason than a probe, as for an export that is gone */
function refusedProbes(
  project: string,
  imports: string,
  probes: readonly Probe[],
): ReadonlyMap<Probe, string> {
  const lines = probes.map(({ code }, i) => `export const probe${i} = ${code};`)
  writeFileSync(join(project, 'probes.ts'), [imports + HELPERS, ...lines].join('\n'))
  const { status, stdout, stderr } = spawnSync(process.execPath, [TSC, ...FLAGS.split(' '), 'probes.ts'], {
    cwd: project,
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
  })
  if (status === 0) return new Map()
  const refused = new Map(
    stdout.split(/^(?=\S)/m).map((error) => {
      const probe = probes[Number(/^probes\.ts\((\d+),/.exec(error)?.[1]) - 2]
      if (probe === undefined) throw new Error(`The compiler failed: ${error}${stderr}`)
      return [probe, error.trim()] as const
    }),
  )
  // The compiler checks the syntax, the types and the declarations in turn, and stops after the first of them that has errors.
  const others = probes.filter((probe) => !refused.has(probe))
  return new Map([...refused, ...refusedProbes(project, imports, others)])
}

/**
 * `older` and `newer` are projects in which a version is installed. No program of the older one can contain a probe that it refuses.
 * @param removed the exports that the newer version lacks on purpose
 */
export function compareTypes(older: string, newer: string, removed: readonly string[] = []): Comparison {
  const { imports, methods } = readPublicApi(older, removed)
  // The compiler prints a type that is not exported with the path of its file, which no program can import.
  const probes = methods.flatMap(probesOf).filter(({ code }) => !code.includes('import("'))
  const invalid = refusedProbes(older, imports, probes)
  const valid = probes.filter((probe) => !invalid.has(probe))
  return { methods: methods.map(({ name }) => name), valid, broken: refusedProbes(newer, imports, valid) }
}
