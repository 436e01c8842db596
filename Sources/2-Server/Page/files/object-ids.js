// The workflow ids of the calls of objects (Sources/1-Foundations/Base/ObjectID.swift).
import { href } from "./visit.js";

/** @param {string} objectClass @param {string} key */
export const callPrefix = (objectClass, key) => `raftoral/object/${objectClass}/${key.replace(/[%/]/g, encodeURIComponent)}/`;

/**
 * The object of a call. With another type than the class, the id is that of an ordinary workflow.
 * @param {string | undefined} workflowId @param {string | undefined} type
 */
export function calledObject(workflowId, type) {
  const [, objectClass, key] = /^raftoral\/object\/([^/]+)\/([^/]+)\//.exec(workflowId ?? "") ?? [];
  return key && objectClass === type ? { objectClass, key: key.replace(/%25|%2F/g, decodeURIComponent) } : undefined;
}

/** @param {Strings<"objectClass" | "key">} object */
export const objectHref = ({ objectClass, key }) => href("objects", { class: objectClass, id: key });
