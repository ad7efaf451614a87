// Releases export these from here.

export { fieldsIn, fieldsOf, isObject as isFields, jsonIn } from '#lib/object.ts'
