import { holdScope } from '../hold-scope.js'

holdScope('lone', 3)
