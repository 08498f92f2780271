import { describeHostileBytes } from './hostile-bytes.ts'

describeHostileBytes(1)
