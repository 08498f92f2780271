import {
  browserReach,
  importCycles,
  importTable,
  knownDirectories,
  packages,
  realAdapters,
  subdirectoryOrder,
} from './import-rules.ts'
import { abovePurityLine, belowPurityLine, codeFromText } from './purity-rules.ts'
import { declarations, fileNames, functionLength, refusedTexts } from './shape-rules.ts'
import type { Rule } from './source-tree.ts'
import { moduleState } from './state-rules.ts'
import { taskScopes } from './task-rules.ts'

/** All rules, keyed by the name used in their findings. */
export const RULES: ReadonlyMap<string, Rule> = new Map<string, Rule>([
  ['import-table', importTable],
  ['subdirectory-order', subdirectoryOrder],
  ['known-directories', knownDirectories],
  ['packages', packages],
  ['real-adapters', realAdapters],
  ['import-cycles', importCycles],
  ['browser-reach', browserReach],
  ['below-purity-line', belowPurityLine],
  ['above-purity-line', abovePurityLine],
  ['code-from-text', codeFromText],
  ['module-state', moduleState],
  ['task-scopes', taskScopes],
  ['function-length', functionLength],
  ['file-names', fileNames],
  ['declarations', declarations],
  ['refused-texts', refusedTexts],
])
