"""Operations that change a host. Each may run twice: scaler repeats an operation whose response is lost."""
