import { expandTilde } from '../../server/config.ts'
import { DEFAULT_DATA_DIR } from '../terminal/security-options.ts'

/** Expands ~, which shells do not do in --data-dir=~/cluster. An empty path means the default. */
const parseDataDir = (path: string): string =>
  path.trim() === '' ? DEFAULT_DATA_DIR : expandTilde(path, '--data-dir')

export const DATA_DIR_OPTION = [
  '--data-dir <directory>',
  'the directory of the local cluster',
  parseDataDir,
  DEFAULT_DATA_DIR,
] as const
