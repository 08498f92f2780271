// Installs the pinned clients once, into a cache that all checkouts share. No install script runs.
import { createHash } from 'node:crypto'
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, join } from 'node:path'
import { type CommandLine, outputOf, versionOf } from '../../benchmarks/peers/processes.ts'
import { packageFile } from '../../src/server/package-files.ts'

const underWay = new Map<string, Promise<string>>()

export function driverFile(name: string): string {
  return packageFile(`test/clients/drivers/${name}`)
}

/** The version that follows the pattern in a file of drivers/. */
export function pinnedIn(name: string, before: string): string {
  return new RegExp(`${before}([\\d.]+)`).exec(readFileSync(driverFile(name), 'utf8'))![1]!
}

/** A directory in which the command has run on copies of the files. It gets its name only when it is complete. */
function installed(
  toolchain: string,
  files: readonly string[],
  command: (directory: string) => CommandLine,
): Promise<string> {
  const hash = createHash('sha256').update(toolchain)
  for (const path of files) hash.update(readFileSync(path))
  const cache = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'vltava-clients')
  const directory = join(cache, hash.digest('hex').slice(0, 12))
  const install = async (): Promise<string> => {
    if (existsSync(directory)) return directory
    mkdirSync(cache, { recursive: true })
    const draft = mkdtempSync(`${directory}-`)
    try {
      for (const path of files) copyFileSync(path, join(draft, basename(path)))
      await outputOf(command(draft), `install ${toolchain}`)
      if (!existsSync(directory)) renameSync(draft, directory)
      return directory
    } finally {
      rmSync(draft, { recursive: true, force: true })
    }
  }
  if (!underWay.has(directory)) underWay.set(directory, install())
  return underWay.get(directory)!
}

/** The directory that holds `node_modules` for the manifest in `source`. */
export function nodePackages(source: string = driverFile('')): Promise<string> {
  const files = ['package.json', 'package-lock.json'].map((name) => join(source, name))
  return installed('npm', files, (directory) => [
    'npm',
    'ci',
    '--prefix',
    directory,
    '--ignore-scripts',
    '--no-audit',
  ])
}

/** The directory for PYTHONPATH. */
export async function pythonPackages(): Promise<string> {
  const pip = ['python3', '-m', 'pip', 'install', '--quiet', '--only-binary=:all:'] as const
  return installed(
    `Python ${await versionOf('python3', '3.10')}`,
    [driverFile('requirements.txt')],
    (directory) => [...pip, '--target', directory, '-r', driverFile('requirements.txt')],
  )
}

/** The directory with the jars that a pom.xml names. */
export async function mavenJars(pomPath: string): Promise<string> {
  await versionOf('javac', '17')
  const goal = 'org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies'
  return installed('Maven', [pomPath], (directory) => [
    'mvn',
    '-q',
    '-B',
    '-f',
    directory,
    goal,
    `-DoutputDirectory=${directory}`,
  ])
}

/** A JVM that is set for short runs, with the jars of a directory on its class path. */
export function jvmCommand(jars: string): CommandLine {
  const logging = [
    '-Dslf4j.provider=org.slf4j.simple.SimpleServiceProvider',
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
  ]
  return [
    'java',
    '-XX:TieredStopAtLevel=1',
    '-XX:+UseSerialGC',
    '-XX:-UsePerfData',
    '-Xmx512m',
    ...logging,
    '-cp',
    join(jars, '*'),
  ]
}

/** A JVM with Kafka's client and tools. */
export async function javaCommand(): Promise<CommandLine> {
  return jvmCommand(await mavenJars(driverFile('pom.xml')))
}

export function goDriver(): Promise<string> {
  return goProgram(['go.mod', 'go.sum', 'franz-go.go'].map(driverFile))
}

/** The executable that the files of a Go module build. */
export async function goProgram(files: readonly string[]): Promise<string> {
  // Optimising takes longer than it saves in one run.
  const built = await installed('Go', files, (directory) => [
    'go',
    'build',
    '-C',
    directory,
    '-buildvcs=false',
    '-gcflags=all=-N -l',
    '-o',
    'driver',
  ])
  return join(built, 'driver')
}
