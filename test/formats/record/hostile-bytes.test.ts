import { describeHostileBytes } from './hostile-bytes.ts'

describeHostileBytes(0.1)
