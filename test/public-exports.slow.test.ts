// The promises of the package to its users: entries, command, dependencies, and an installation that neither
// runs scripts nor depends on the registry it was resolved with.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, expectTypeOf, it } from 'vitest'
import type { CreateClientOptions, Log, Logger } from '../src/index.ts'
import { BROWSER_ENTRY, packageNameOf } from './tidy/import-rules.ts'
import { isRelative, loadsOf } from './tidy/module-loads.ts'
import { REPOSITORY_ROOT, readRealTree } from './tidy/real-tree.ts'

/** A target, or targets by condition; the first condition that holds wins. */
type Export = string | { readonly [condition: string]: Export }

interface Manifest {
  readonly name: string
  readonly version: string
  readonly type: string
  readonly bin: { readonly vltava: string }
  readonly exports: Readonly<Record<string, Export>>
  readonly files: readonly string[]
  readonly dependencies: Readonly<Record<string, string>>
  readonly bundleDependencies: readonly string[]
  readonly optionalDependencies: Readonly<Record<string, string>>
  readonly devDependencies: Readonly<Record<string, string>>
}

const PACKAGE_ENTRIES =
  'index client/node client/browser client/reader client/table http/index server/index testing/index'
    .split(' ')
    .map((name) => `src/${name}.ts`)

const DEPENDENCIES = [
  'aws4fetch',
  'commander',
  'croner',
  'fflate',
  'jose',
  'msgpackr',
  'papaparse',
  'pino',
  'prom-client',
  'properties-file',
  're2js',
  'srvx',
  'ws',
  'yaml',
] as const
const OPTIONAL_DEPENDENCIES = ['@node-rs/crc32'] as const
/** Used where a project installs them beside Vltava. */
const BESIDE = ['@aws-sdk/credential-provider-node', 'zstd-napi'] as const
/** Imported only by console/, and compiled into its page. */
const CONSOLE_DEPENDENCIES = ['preact', 'uplot'] as const

const readText = (path: string): string => readFileSync(join(REPOSITORY_ROOT, path), 'utf8')
const manifest = JSON.parse(readText('package.json')) as Manifest

/** Every target with the conditions that lead to it, such as `./client browser types`. */
function targetsOf(path: string, target: Export): readonly (readonly [path: string, target: string])[] {
  if (typeof target === 'string') return [[path, target]]
  return Object.entries(target).flatMap(([condition, inner]) => targetsOf(`${path} ${condition}`, inner))
}

/** The source that the compiler turns into this file of dist. */
function sourceOf(target: string): string {
  return target.replace(/^\.\/dist\//, 'src/').replace(/(?:\.d\.ts|\.js)$/, '.ts')
}

const modules = Object.entries(manifest.exports)
  .flatMap(([path, target]) => targetsOf(path, target))
  .filter(([path]) => path !== './package.json')

describe('package: exports', () => {
  it('a package of which dist has a copy -> a dependency at exactly that version, so that audits judge the copy', () => {
    const copies = [...readText('dist/console/LICENSES.txt').matchAll(/^## (\S+) - (\S+)/gm)]
    expect(copies.map(([, name]) => name)).toEqual(['fflate', ...CONSOLE_DEPENDENCIES])
    for (const [, name, version] of copies) expect(manifest.dependencies[name!], name).toBe(version)
  })

  it('the type of the option log: exported, as the type check proves', () => {
    expectTypeOf<NonNullable<CreateClientOptions['log']>>().toEqualTypeOf<Logger>()
    expectTypeOf<Log>().toExtend<Logger>()
  })

  it('the paths: exactly the agreed ones', () => {
    expect(Object.keys(manifest.exports)).toEqual([
      '.',
      './client',
      './client/reader',
      './client/table',
      './http',
      './server',
      './testing',
      './package.json',
    ])
    expect(manifest.exports['./package.json']).toBe('./package.json')
    expect(manifest.type).toBe('module')
  })

  it('the targets: each comes from an entry in src that exists', () => {
    for (const [path, target] of modules) {
      expect(target, path).toMatch(path.endsWith('types') ? /^\.\/dist\/.+\.d\.ts$/ : /^\.\/dist\/.+\.js$/)
      expect(PACKAGE_ENTRIES, path).toContain(sourceOf(target))
      expect(existsSync(join(REPOSITORY_ROOT, sourceOf(target))), `${path}: ${sourceOf(target)}`).toBe(true)
    }
  })

  it('the types: they stand before the code, for the same module', () => {
    // A resolver takes the first condition that holds, so types behind `default` are never seen.
    const byPath = new Map(modules)
    for (const [path, target] of modules) {
      if (!path.endsWith('default')) continue
      const types = path.replace(/default$/, 'types')
      expect(byPath.get(types), path).toBe(target.replace(/\.js$/, '.d.ts'))
      expect(
        modules.findIndex(([other]) => other === types),
        path,
      ).toBe(modules.findIndex(([other]) => other === path) - 1)
    }
  })

  it('the client: a browser gets the entry that the tidy test checks', () => {
    const client = manifest.exports['./client']
    expect(
      modules.filter(([path]) => path.startsWith('./client browser')).map(([, target]) => sourceOf(target)),
    ).toEqual([BROWSER_ENTRY, BROWSER_ENTRY])
    expect(Object.keys(client as object).slice(0, 3)).toEqual(['bun', 'workerd', 'browser'])
  })
})

describe('package: Bun and workerd', () => {
  it.each(['bun', 'workerd'])(
    'the client on %s -> the one for browsers, which needs no sockets of Node',
    (name) => {
      // The ws that Bun puts in place of the package has none: `socket` is null there.
      const targets = modules
        .filter(([path]) => path.includes(` ${name} `))
        .map(([, target]) => sourceOf(target))
      expect(targets).toEqual([BROWSER_ENTRY, BROWSER_ENTRY, BROWSER_ENTRY, BROWSER_ENTRY])
    },
  )
})

describe('package: the command', () => {
  it('the launcher: it exists, runs by itself and starts the bundle of the commands', () => {
    expect(Object.keys(manifest.bin)).toEqual(['vltava'])
    const launcher = manifest.bin.vltava
    const text = readText(launcher)
    expect(text.startsWith('#!/usr/bin/env node\n')).toBe(true)
    expect(statSync(join(REPOSITORY_ROOT, launcher)).mode & 0o111).toBe(0o111)
    expect(text).toContain("import('../dist/commands/main.js')")
    const bundle = readText('dist/commands/main.js')
    expect(bundle).toContain('// dist/cli/main.js\n')
  })

  it('the bundle of the commands: it contains no code of another package', () => {
    for (const file of readdirSync(join(REPOSITORY_ROOT, 'dist/commands')))
      expect(readText(`dist/commands/${file}`), file).not.toMatch(/^\/\/(#region)? \S*node_modules\//m)
  })

  it('the published files: they hold the command and the code', () => {
    expect(manifest.files).toEqual(
      expect.arrayContaining(['bin', 'dist/commands', 'dist/console', 'dist/**/*.d.ts']),
    )
  })

  it('dist: no source maps without their sources, no types that TypeScript 5.6 does not know', () => {
    const files = readdirSync(join(REPOSITORY_ROOT, 'dist'), { recursive: true, encoding: 'utf8' })
    expect(files.filter((file) => file.endsWith('.map'))).toEqual([])
    const newTypes = files.filter(
      (file) => file.endsWith('.d.ts') && readText(join('dist', file)).includes('<ArrayBufferLike>'),
    )
    expect(newTypes).toEqual([])
  })
})

describe('package: dependencies', () => {
  const bareImports = new Set<string>()
  for (const module of readRealTree(['src']).modules.values()) {
    for (const { specifier } of loadsOf(module)) {
      if (specifier === null || isRelative(specifier) || specifier.startsWith('node:')) continue
      bareImports.add(packageNameOf(specifier))
    }
  }

  it('SEC-55: the list: exactly the agreed packages', () => {
    expect(Object.keys(manifest.dependencies).sort()).toEqual(
      [...DEPENDENCIES, ...CONSOLE_DEPENDENCIES].sort(),
    )
    expect(Object.keys(manifest.optionalDependencies).sort()).toEqual(OPTIONAL_DEPENDENCIES)
  })

  it('an import of src: its package is declared', () => {
    const declared: readonly string[] = [...DEPENDENCIES, ...OPTIONAL_DEPENDENCIES, ...BESIDE]
    expect([...bareImports].filter((name) => !declared.includes(name))).toEqual([])
  })

  it('a dependency: src imports it', () => {
    expect(DEPENDENCIES.filter((name) => !bareImports.has(name))).toEqual([])
  })
})

describe('package: installation', () => {
  it('.npmrc: no registry is written down, and npm may run the script that builds the package', () => {
    const lines = readText('.npmrc').split('\n')
    expect(lines).toContain('omit-lockfile-registry-resolved=true')
    expect(lines).not.toContain('ignore-scripts=true')
  })

  it('SEC-55: the packages that users install: none has an install script, which pnpm would refuse', () => {
    const { packages } = JSON.parse(readText('package-lock.json')) as {
      readonly packages: Readonly<
        Record<
          string,
          { readonly hasInstallScript?: boolean; readonly dev?: boolean; readonly devOptional?: boolean }
        >
      >
    }
    const withScript = Object.entries(packages).filter(
      ([path, { hasInstallScript = false, dev = false }]) => path !== '' && hasInstallScript && !dev,
    )
    // scripts/prepare.mjs keeps this one out of the bundled msgpackr; `npm run try-package` checks the result.
    expect(withScript.map(([path]) => path)).toEqual(['node_modules/msgpackr-extract'])
    expect(manifest.bundleDependencies).toEqual(['msgpackr'])
  })

  it('the lock file: it names no addresses and agrees with the manifest', () => {
    const text = readText('package-lock.json')
    expect(text).not.toMatch(/"resolved"\s*:/)
    const lock = JSON.parse(text) as { readonly packages: Readonly<Record<string, Partial<Manifest>>> }
    const root = lock.packages['']!
    expect([root.name, root.version]).toEqual([manifest.name, manifest.version])
    expect(root.dependencies).toEqual(manifest.dependencies)
    expect(root.optionalDependencies).toEqual(manifest.optionalDependencies)
    expect(root.devDependencies).toEqual(manifest.devDependencies)
  })

  it('package-lock.json: every optional package of every platform is in it, or npm ci refuses the whole file', () => {
    const lock = JSON.parse(readFileSync(join(REPOSITORY_ROOT, 'package-lock.json'), 'utf8')) as {
      readonly packages: Readonly<
        Record<string, { readonly optionalDependencies?: Readonly<Record<string, string>> }>
      >
    }
    const missing = Object.values(lock.packages)
      .flatMap(({ optionalDependencies = {} }) => Object.keys(optionalDependencies))
      .filter((name) => lock.packages[`node_modules/${name}`] === undefined)
    expect(missing).toEqual([])
  })
})
