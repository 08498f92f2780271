import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'rolldown'
import { packageFile } from '../../../src/server/package-files.ts'
import { mutatedSource } from '../../simulation/mutants/apply-mutant.ts'
import type { Mutant } from '../../simulation/mutants/mutant.ts'

/** Builds the `vltava` command with a mutant. @param directory inside the checkout, where the bundle finds its packages */
export async function buildMutant(mutant: Mutant, directory: string): Promise<void> {
  const mutatedPath = packageFile(mutant.edit.file)
  cpSync(packageFile('bin'), join(directory, 'bin'), { recursive: true })
  await build({
    input: packageFile('src/cli/main.ts'),
    platform: 'node',
    external: /^[@\w][\w-]/,
    plugins: [{ name: 'mutant', load: (path) => (path === mutatedPath ? mutatedSource(mutant) : null) }],
    output: { dir: join(directory, 'dist', 'commands') },
  })
}
