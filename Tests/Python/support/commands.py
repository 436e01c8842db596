"""Runs a command that has to succeed, or to fail."""


def succeed(processes, *flags):
    code, out, err = processes.run(*flags)
    assert code == 0, out + err
    return out


def refusal(processes, *flags):
    code, out, err = processes.run(*flags)
    assert code > 0, out + err
    return err
