// The engines' jars, which Maven installs on first use, and the JVMs that run them.
import { delimiter, join } from 'node:path'
import type { CommandLine } from '../../../benchmarks/peers/processes.ts'
import { packageFile } from '../../../src/server/package-files.ts'
import { jvmCommand, mavenJars } from '../../clients/installs.ts'
import type { Daemon, Testbed } from './testbed.ts'

/** A directory of test/engines/jars. `connect` includes MirrorMaker 2, and `kafka` the tools and Streams. */
export type JarSet = 'kafka' | 'connect' | 'flink' | 'debezium'

export function jarDirectory(jars: JarSet): Promise<string> {
  return mavenJars(packageFile(`test/engines/jars/${jars}/pom.xml`))
}

/** `args` are JVM options, then a main class or a source file, then its arguments. */
async function java(bed: Testbed, jars: JarSet, args: readonly string[]): Promise<CommandLine> {
  // The compression libraries unpack their native code into the temporary directory.
  const options = [`-Djava.io.tmpdir=${bed.directory}`, '-Djava.net.preferIPv4Stack=true']
  return [...jvmCommand(await jarDirectory(jars)), ...options, ...args]
}

export async function startJava(
  bed: Testbed,
  name: string,
  jars: JarSet,
  args: readonly string[],
): Promise<Daemon> {
  return bed.start(name, await java(bed, jars, args))
}

/** Returns the output. */
export async function runJava(
  bed: Testbed,
  name: string,
  jars: JarSet,
  args: readonly string[],
): Promise<string> {
  return bed.run(name, await java(bed, jars, args))
}

/** Compiles a file of test/engines/programs and starts its class `Main`. */
export async function startProgram(
  bed: Testbed,
  jars: JarSet,
  name: string,
  args: readonly string[],
): Promise<Daemon> {
  const classPath = [join(await jarDirectory(jars), '*'), bed.directory].join(delimiter)
  const source = packageFile(`test/engines/programs/${name}.java`)
  await bed.run('javac', [
    'javac',
    '-J-XX:TieredStopAtLevel=1',
    '-proc:none',
    '-cp',
    classPath,
    '-d',
    bed.directory,
    source,
  ])
  // The last -cp counts.
  return startJava(bed, name, jars, ['-cp', classPath, 'Main', ...args])
}
