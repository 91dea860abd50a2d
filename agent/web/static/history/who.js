// Who made an edit: the person beside the node.

/** `alice@n1`; the node alone where no person is named. */
export const who = ({ author, person }) => (typeof person === "string" && person ? `${person}@${author}` : author);
