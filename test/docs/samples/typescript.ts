// Compiles samples as a user's strict project would, except that the names of the package lead into src.
import { join } from 'node:path'
import ts from 'typescript'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import { ENTRIES } from '../entries.ts'
import { FRAMEWORK_DECLARATIONS, RECIPE_PAGES, SERVER_DECLARATIONS } from './frameworks.ts'
import { problemAt, type Sample } from './sample.ts'

export const COMPILER_OPTIONS: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2023,
  lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
  module: ts.ModuleKind.NodeNext,
  moduleDetection: ts.ModuleDetectionKind.Force,
  types: ['node'],
  typeRoots: [join(REPOSITORY_ROOT, 'node_modules/@types')],
  paths: Object.fromEntries([...ENTRIES].map(([name, path]) => [name, [path]])),
  strict: true,
  noUncheckedIndexedAccess: true,
  exactOptionalPropertyTypes: true,
  verbatimModuleSyntax: true,
  erasableSyntaxOnly: true,
  allowImportingTsExtensions: true,
  allowJs: true,
  checkJs: true,
  skipLibCheck: true,
  noEmit: true,
}

/** Frameworks use imports without extensions, decorators and parameter properties. */
const RECIPE_OPTIONS: ts.CompilerOptions = {
  ...COMPILER_OPTIONS,
  module: ts.ModuleKind.Preserve,
  experimentalDecorators: true,
  erasableSyntaxOnly: false,
}

const FRAMEWORKS: Sample = {
  path: RECIPE_PAGES[0]!,
  line: 0,
  language: 'ts',
  mark: null,
  text: `// frameworks.d.ts${FRAMEWORK_DECLARATIONS}`,
}

const SERVERS: Sample = { ...FRAMEWORKS, text: `// servers.d.ts${SERVER_DECLARATIONS}` }

/** Only these get the DOM, whose globals (`name`, `event`, `status`) would hide an undeclared variable in the others. */
function isForBrowsers({ path, text }: Sample): boolean {
  return (
    /browsers\.md$|live-page\//.test(path) ||
    /vltava\/client\/reader|\b(?:document|window|location|localStorage)\.\w/.test(text)
  )
}

/** A sample is a module beside its page, so the README of an example can import the example's files. */
function moduleName({ path, line, language, text }: Sample): string {
  const file = RECIPE_PAGES.includes(path) ? /^\/\/ (\S+)\n/.exec(text)?.[1] : undefined
  if (file !== undefined) return join(REPOSITORY_ROOT, `${path}.project`, file)
  return join(REPOSITORY_ROOT, `${path}.${line}.m${language}`)
}

function compile(
  samples: readonly Sample[],
  options: ts.CompilerOptions,
  parsed: Map<string, ts.SourceFile | undefined>,
): readonly string[] {
  if (samples.length === 0) return []
  const modules = new Map(samples.map((sample) => [moduleName(sample), sample]))
  const host = ts.createCompilerHost(options)
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors
  host.fileExists = (path) => modules.has(path) || ts.sys.fileExists(path)
  host.directoryExists = (path) => path.includes('.md.project') || ts.sys.directoryExists(path)
  host.readFile = (path) => modules.get(path)?.text ?? ts.sys.readFile(path)
  const parse = host.getSourceFile.bind(host)
  host.getSourceFile = (path, version) => {
    if (modules.has(path) || !parsed.has(path)) parsed.set(path, parse(path, version))
    return parsed.get(path)
  }
  const program = ts.createProgram([...modules.keys()], options, host)
  return [...modules].flatMap(([name, sample]) => {
    const file = program.getSourceFile(name)!
    return [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)].map(
      ({ start, messageText }) =>
        problemAt(
          sample,
          file.getLineAndCharacterOfPosition(start ?? 0).line,
          ts.flattenDiagnosticMessageText(messageText, '\n'),
        ),
    )
  })
}

/** Compiles each sample as a module of its own. Only the files of a recipe can import each other. */
export function problemsOfPrograms(all: readonly Sample[]): readonly string[] {
  const recipes = all.filter(({ path }) => RECIPE_PAGES.includes(path))
  const samples = all.filter((sample) => !recipes.includes(sample))
  const withDom = { ...COMPILER_OPTIONS, lib: [...COMPILER_OPTIONS.lib!, 'lib.dom.d.ts'] }
  // All programs import most of src.
  const parsed = new Map<string, ts.SourceFile | undefined>()
  return [
    ...compile([SERVERS, ...samples.filter((sample) => !isForBrowsers(sample))], COMPILER_OPTIONS, parsed),
    ...compile(samples.filter(isForBrowsers), withDom, parsed),
    ...compile(recipes.length === 0 ? [] : [FRAMEWORKS, ...recipes], RECIPE_OPTIONS, parsed),
  ]
}
