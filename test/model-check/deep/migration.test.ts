import { holdScope } from '../hold-scope.js'

holdScope('migration', 3)
