// The credentials of the person, which all tabs share.
